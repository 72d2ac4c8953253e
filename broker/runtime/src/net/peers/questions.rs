//! Questions of brokers that look for their cluster, and the answers.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::{Answer, Class, Hello, Purpose, Question, Refused, answer, question};
use tokio::time::timeout;

use super::directory::Directory;
use super::frame::{self, FrameError, Frames};
use super::hello::{self, GreetError};
use crate::limits;

/// A future answer.
pub type Answering<'a> = Pin<Box<dyn Future<Output = Answer> + Send + 'a>>;

/// Future members: their numbers, and the addresses of their peer listeners.
pub type Newcomers<'a> = Pin<Box<dyn Future<Output = BTreeMap<NodeId, String>> + Send + 'a>>;

/// Answers questions of other brokers. Any process may ask, so nothing in a question can be trusted.
pub trait Questions: Send + Sync {
    /// The answer; it may take [`limits::PEER_ANSWER_MS`].
    fn answer(&self, question: Question) -> Answering<'_>;

    /// Members that this broker does not know, but other brokers do.
    fn newcomers(&self) -> Newcomers<'_>;
}

/// A connection to a broker that answers questions.
#[derive(Debug)]
pub struct QuestionConnection {
    address: String,
    frames: Frames,
    theirs: Hello,
}

impl QuestionConnection {
    /// Connects to the peer listener at `address`, a HOST:PORT.
    ///
    /// # Errors
    /// No process listens there, it does not answer in time, or it refuses.
    pub async fn begin(address: &str, directory: &Directory) -> Result<QuestionConnection, GreetError> {
        let mine = hello::hello(directory, Purpose::Questions, Class::Unspecified);
        let (mut frames, theirs) = hello::greet(address, &mine, directory.tls()).await?;
        frames.decoder_mut().set_max_frame_length(limits::PEER_QUESTION_BYTES_MAX);
        Ok(QuestionConnection { address: address.to_owned(), frames, theirs })
    }

    /// The other broker's hello.
    pub fn hello(&self) -> &Hello {
        &self.theirs
    }

    /// Asks a question. After an error the connection cannot be used any more.
    ///
    /// # Errors
    /// There was no valid answer in time.
    pub async fn ask(&mut self, question: &Question) -> Result<Answer, GreetError> {
        let asked = async {
            frame::write(self.frames.get_mut(), question, &mut BytesMut::new()).await?;
            frame::next_message::<Answer>(&mut self.frames).await
        };
        // The other broker's own limit, and the time on the network.
        let wait = Duration::from_millis(limits::PEER_ANSWER_MS + limits::PEER_HELLO_MS);
        let answer = match timeout(wait, asked).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("nothing was received for {wait:?}"),
        };
        Err(GreetError::Answer { address: self.address.clone(), why: answer })
    }
}

/// Answers the questions of one connection until it ends.
pub(super) async fn answer_all(
    mut frames: Frames,
    questions: Arc<dyn Questions>,
    asker: &Hello,
    directory: &Directory,
) {
    frames.decoder_mut().set_max_frame_length(limits::PEER_QUESTION_BYTES_MAX);
    if let Err(end) = answer_on(&mut frames, &*questions, asker, directory).await {
        tracing::debug!("a connection for questions ended: {end}");
    }
}

async fn answer_on(
    frames: &mut Frames,
    questions: &dyn Questions,
    asker: &Hello,
    directory: &Directory,
) -> Result<(), FrameError> {
    let within =
        |ms| move |_| FrameError::Io(std::io::Error::other(format!("nothing was received for {ms} ms")));
    loop {
        let wait = Duration::from_millis(limits::PEER_QUESTION_WAIT_MS);
        let question = timeout(wait, frame::next_message::<Question>(frames))
            .await
            .map_err(within(limits::PEER_QUESTION_WAIT_MS))??;
        let wait = Duration::from_millis(limits::PEER_ANSWER_MS);
        let answer = if let Some(question::Kind::Join(join)) = &question.kind
            && let Err(refusal) = hello::check_join(asker, &join.node_uuid, directory)
        {
            let why = format!("{refusal}: start with an empty data directory");
            Answer { kind: Some(answer::Kind::Refused(Refused { why, ..Refused::default() })) }
        } else {
            timeout(wait, questions.answer(question)).await.map_err(within(limits::PEER_ANSWER_MS))?
        };
        frame::write(frames.get_mut(), &answer, &mut BytesMut::new()).await?;
    }
}
