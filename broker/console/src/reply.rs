//! What handlers return, and the HTTP responses for it.

use bytes::Bytes;
use caudal_broker_api::errors::{Failed, Refusal, partition_error};
use caudal_proto::v1::{PartitionError, Reason};
use http::header::{ALLOW, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderName, HeaderValue, LOCATION};
use http::{Response, StatusCode};
use maud::{Markup, html};

use crate::url::Url;
use crate::view::layout::{Frame, Page, Section};
use crate::view::text::sentence;
use crate::view::widgets::empty;
use crate::{Download, Options};

pub(crate) type Outcome = Result<Reply, Failure>;

pub(crate) enum Reply {
    Page(Box<Page>),
    /// A part of a page, for the script.
    Fragment(Markup),
    Redirect(Url),
    /// A file name, which consists of a topic's name and digits, and the content.
    Download(String, Bytes),
    /// The same with only the beginning of the content, and its rest.
    LongDownload(String, Bytes, Box<Download>),
    /// The path exists, but only for these methods.
    WrongMethod(&'static str),
}

impl From<Page> for Reply {
    fn from(page: Page) -> Reply {
        Reply::Page(Box::new(page))
    }
}

impl Reply {
    pub(crate) fn into_response(self, frame: &Frame<'_>) -> Response<Bytes> {
        let with = |mut response: Response<Bytes>, name: HeaderName, value: &str| {
            response.headers_mut().extend(HeaderValue::from_str(value).ok().map(|value| (name, value)));
            response
        };
        match self {
            Reply::Page(page) => html(page.status, frame.around(&page)),
            Reply::Fragment(markup) => html(StatusCode::OK, markup),
            Reply::Redirect(url) => with(html(StatusCode::SEE_OTHER, html! {}), LOCATION, &url.to_string()),
            Reply::Download(name, content) => with(
                response(StatusCode::OK, "application/octet-stream", content),
                CONTENT_DISPOSITION,
                &format!("attachment; filename=\"{name}\""),
            ),
            Reply::LongDownload(name, first, rest) => {
                let mut response = Reply::Download(name, first).into_response(frame);
                response.extensions_mut().insert(*rest);
                response
            }
            Reply::WrongMethod(allowed) => {
                let message = format!("this address accepts only {allowed}");
                let page = Failure::new(StatusCode::METHOD_NOT_ALLOWED, message).into_page(frame.options);
                with(html(page.status, frame.around(&page)), ALLOW, allowed)
            }
        }
    }
}

pub(crate) fn response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub(crate) fn html(status: StatusCode, markup: Markup) -> Response<Bytes> {
    response(status, "text/html; charset=utf-8", markup.into_string())
}

/// Why a request was not carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub status: StatusCode,
    /// Like the broker's messages, it begins in lower case.
    pub message: String,
}

impl Failure {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Failure {
        Failure { status, message: message.into() }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Failure {
        Failure::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn recreated(topic: &str) -> Failure {
        let message =
            format!("topic {topic} was deleted and created again after this page was loaded: open it again");
        Failure::new(StatusCode::CONFLICT, message)
    }

    /// Fails if an item of a response has an error.
    pub(crate) fn check(error: Option<PartitionError>) -> Result<(), Failure> {
        error.map_or(Ok(()), |error| Err(error.into()))
    }

    pub(crate) fn title(&self) -> &'static str {
        match self.status {
            StatusCode::FORBIDDEN => "Permission denied",
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::CONFLICT => "Not possible",
            StatusCode::SERVICE_UNAVAILABLE => "Temporarily unavailable",
            StatusCode::INTERNAL_SERVER_ERROR => "Internal error",
            _ => "Invalid request",
        }
    }

    pub(crate) fn into_page(self, options: &Options) -> Page {
        let body = empty(
            &sentence(&self.message),
            html! {
                @if self.status == StatusCode::SERVICE_UNAVAILABLE { p { "Reload the page to try again." } }
                a.button href=(options.url("/")) { "Go to the overview" }
            },
        );
        Page { status: self.status, ..Page::new(Section::None, self.title(), body) }
    }
}

impl From<PartitionError> for Failure {
    fn from(error: PartitionError) -> Failure {
        let status = match error.reason() {
            Reason::NotAllowed | Reason::NotAuthenticated | Reason::TlsRequired => StatusCode::FORBIDDEN,
            Reason::UnknownTopic
            | Reason::UnknownTopicId
            | Reason::UnknownPartition
            | Reason::UnknownGroup
            | Reason::UnknownQueue
            | Reason::UnknownSubject
            | Reason::UnknownSchema
            | Reason::UnknownTransactionalId
            | Reason::OffsetOutOfRange => StatusCode::NOT_FOUND,
            Reason::TopicExists | Reason::QueueExists | Reason::GroupNotEmpty => StatusCode::CONFLICT,
            Reason::Internal | Reason::DataDamaged => StatusCode::INTERNAL_SERVER_ERROR,
            Reason::UnknownOutcome | Reason::TimedOut | Reason::DiskFull => StatusCode::SERVICE_UNAVAILABLE,
            _ if error.retriable => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::BAD_REQUEST,
        };
        Failure::new(status, error.message)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        partition_error(&refusal).into()
    }
}

impl From<Failed> for Failure {
    fn from(failed: Failed) -> Failure {
        match &failed {
            Failed::Partition(_, subject) => {
                let cause = Failure::from(failed.error());
                Failure { message: format!("{subject}: {}", cause.message), ..cause }
            }
            Failed::Here(_) | Failed::There(_) => failed.error().into(),
        }
    }
}
