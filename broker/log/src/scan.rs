//! Reads the frames of one segment in order, and distinguishes a torn tail from damage.
//!
//! A *torn tail* is invalid bytes between the durable mark and the end of the log. All other invalid bytes are *damage*. Either
//! a frame has an intact header but a damaged payload; or intact frames follow after unreadable bytes (a hole); or the log ends
//! below the durable mark (a lost end). One changed bit in a written sector is always damage.

use std::io;

use caudal_broker_base::ids::Index;

use super::contents::Contents;
use super::frame::MAGIC;
use super::mend::{Payload, mend, mend_payload};
use super::pages::Pages;
use super::segment::SEGMENT_HEADER_BYTES;
use super::{FRAME_HEADER_BYTES, FrameError, FrameHeader, MARK_UNKNOWN, Tip};

/// How the readable frames of a segment end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ScanEnd {
    /// After everything that was durable. Zeros or a torn tail follow.
    Whole,
    /// Below the durable mark.
    Lost,
    /// After everything that is known to be durable, but what follows cannot be read. So the log may have more entries.
    Unread,
}

/// Why a scan cannot give a result.
#[derive(Debug, thiserror::Error)]
pub(super) enum ScanError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// An intact frame of a format or kind that this broker does not know.
    #[error("position {position}: {error}")]
    Unknown { position: u64, error: FrameError },
}

/// Adds the frames from `contents.end` on to `contents`. All entries up to index `durable` must be there.
///
/// It stops before index `stop`, if one is given.
pub(super) fn scan(
    pages: &mut Pages,
    contents: &mut Contents,
    durable: Index,
    stop: Option<Index>,
) -> Result<ScanEnd, ScanError> {
    scan_with(Resume::LastRun, pages, contents, durable, stop)
}

/// Where a scan continues after a damaged header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resume {
    /// With frames that certainly belong to the log. It skips those between two damaged headers.
    LastRun,
    /// With the next bytes that look like a frame. They may be a record's content, so the caller must verify their chain value.
    NextFrame,
}

pub(super) fn scan_with(
    resume: Resume,
    pages: &mut Pages,
    contents: &mut Contents,
    durable: Index,
    stop: Option<Index>,
) -> Result<ScanEnd, ScanError> {
    loop {
        let next = contents.tip.index.next();
        if stop.is_some_and(|stop| next >= stop) {
            return Ok(ScanEnd::Whole);
        }
        let position = contents.end;
        match frame_at(pages, contents, position)? {
            FrameCheck::Intact(header) => {
                let payload = payload(pages, position, &header)?;
                contents.push(&header, payload);
            }
            FrameCheck::Damaged(header) => contents.push_damaged(&header),
            // If it is not known where the log ended, its last frame may be a torn one.
            FrameCheck::BadPayload(header)
                if durable.0 == MARK_UNKNOWN && is_last(pages, position, &header)? =>
            {
                return Ok(ScanEnd::Lost);
            }
            FrameCheck::BadPayload(header) if header.index <= durable => contents.push_damaged(&header),
            FrameCheck::BadPayload(header) => {
                return Ok(torn(pages, position, header.frame_bytes()));
            }
            FrameCheck::Nothing if next > durable => {
                return Ok(torn(pages, position, FRAME_HEADER_BYTES as u64));
            }
            FrameCheck::Nothing => match resync(resume, pages, &contents.tip, position, durable)? {
                Some((next, position)) => contents.skip_to(&next, position),
                None => return Ok(ScanEnd::Lost),
            },
        }
    }
}

enum FrameCheck {
    Intact(FrameHeader),
    /// The payload is damaged, but was written whole.
    Damaged(FrameHeader),
    /// The payload is damaged, or was never written whole.
    BadPayload(FrameHeader),
    Nothing,
}

fn frame_at(pages: &mut Pages, contents: &Contents, position: u64) -> Result<FrameCheck, ScanError> {
    let bytes = pages.get(position, FRAME_HEADER_BYTES)?;
    let intact = match FrameHeader::parse(bytes) {
        Ok(header) if contents.tip.is_followed_by(&header) => Some(header),
        Err(error @ (FrameError::Version { .. } | FrameError::Kind(_)))
            if bytes[64..68] == contents.tip.chain.to_le_bytes() =>
        {
            return Err(ScanError::Unknown { position, error });
        }
        _ => None,
    };
    let header = match intact {
        None if pages.is_opening() => mend(pages, &contents.tip, position)?,
        intact => intact,
    };
    let Some(header) = header else { return Ok(FrameCheck::Nothing) };
    if position + header.frame_bytes() > pages.length() {
        return Ok(FrameCheck::Nothing);
    }
    if header.check_payload(payload(pages, position, &header)?) {
        return Ok(FrameCheck::Intact(header));
    }
    if !pages.is_opening() {
        return Ok(FrameCheck::BadPayload(header));
    }
    Ok(match mend_payload(pages, &header, position)? {
        Payload::Right => FrameCheck::Intact(header),
        Payload::Damaged => FrameCheck::Damaged(header),
        Payload::Unknown => FrameCheck::BadPayload(header),
    })
}

fn payload<'a>(pages: &'a mut Pages, position: u64, header: &FrameHeader) -> io::Result<&'a [u8]> {
    pages.get(position + FRAME_HEADER_BYTES as u64, header.payload_len as usize)
}

/// Whether no frame follows this one.
fn is_last(pages: &mut Pages, position: u64, header: &FrameHeader) -> io::Result<bool> {
    let next = FrameHeader::parse(pages.get(position + header.frame_bytes(), FRAME_HEADER_BYTES)?);
    Ok(!next.is_ok_and(|next| Tip::of(header).is_followed_by(&next)))
}

fn torn(pages: &Pages, position: u64, length: u64) -> ScanEnd {
    if pages.is_unreadable(position, length) { ScanEnd::Unread } else { ScanEnd::Whole }
}

/// Called at a position where no frame can be read: looks for frames that may follow the last one.
///
/// A payload may contain bytes that look like frames, made by the client that sent it. But such frames cannot lead to the end
/// of the log, because the client did not know the checksums of the frames around them. So of all runs of frames that validate
/// among themselves, the one that ends last is the right one.
///
/// The missing frames must fit into the skipped bytes. At the beginning of a segment they may also have been in the one before
/// it, if they are `durable`.
pub(super) fn resync(
    resume: Resume,
    pages: &mut Pages,
    tip: &Tip,
    from: u64,
    durable: Index,
) -> io::Result<Option<(FrameHeader, u64)>> {
    let mut best: Option<(FrameHeader, u64, u64)> = None;
    let mut visited: Vec<u64> = Vec::new();
    let mut at = from + 1;
    while let Some(position) = pages.find(MAGIC, at)? {
        at = position + 1;
        if visited.binary_search(&position).is_ok() {
            continue;
        }
        let Ok(header) = FrameHeader::parse(pages.get(position, FRAME_HEADER_BYTES)?) else { continue };
        let missing = header.index.0.wrapping_sub(tip.index.0).wrapping_sub(1);
        let may_be_earlier =
            from == SEGMENT_HEADER_BYTES && durable.0 < MARK_UNKNOWN && header.index <= durable.next();
        let fits = missing >= 1
            && (may_be_earlier || missing <= (position - from).div_ceil(FRAME_HEADER_BYTES as u64));
        if !fits
            || !tip.admits(&header)
            || position + header.frame_bytes() > pages.length()
            || !header.check_payload(payload(pages, position, &header)?)
        {
            continue;
        }
        if resume == Resume::NextFrame {
            return Ok(Some((header, position)));
        }
        let run = run_of(pages, &header, position)?;
        let end = run.last().copied().unwrap_or(position);
        if best.is_none_or(|(_, _, best_end)| end > best_end) {
            best = Some((header, position, end));
            visited = run;
        }
    }
    Ok(best.map(|(header, position, _)| (header, position)))
}

/// The positions of the frames in an unbroken run, and the position after the last one.
fn run_of(pages: &mut Pages, first: &FrameHeader, position: u64) -> io::Result<Vec<u64>> {
    let mut places = vec![position];
    let (mut tip, mut at) = (Tip::of(first), position + first.frame_bytes());
    loop {
        places.push(at);
        let Ok(header) = FrameHeader::parse(pages.get(at, FRAME_HEADER_BYTES)?) else { return Ok(places) };
        if !tip.is_followed_by(&header) || at + header.frame_bytes() > pages.length() {
            return Ok(places);
        }
        tip = Tip::of(&header);
        at += header.frame_bytes();
    }
}
