//! Services that do nothing, to measure what `tonic` and `hyper` alone cost: `floor tonic|hyper PORT`.
//!
//! As in a broker, each core has a thread with its own runtime and connections. `tonic` answers every call with an empty message.
//! `hyper` does the same without `tonic`, and answers HTTP/1 with an empty body.

use std::convert::Infallible;
use std::error::Error;
use std::future::ready;
use std::net::{Ipv4Addr, TcpListener};
use std::{env, io, thread};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::{Request, Response, Version};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::body::Body;
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

type Failure = Box<dyn Error + Send + Sync>;

const USAGE: &str = "usage: floor tonic|hyper PORT";

fn main() -> Result<(), Failure> {
    let library = env::args().nth(1).filter(|name| name == "tonic" || name == "hyper").ok_or(USAGE)?;
    let port = env::args().nth(2).ok_or(USAGE)?.parse()?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;

    let mut threads = Vec::new();
    for _ in 0..thread::available_parallelism()?.get() {
        let (sender, sockets) = mpsc::channel(64);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let sockets = ReceiverStream::new(sockets).map(TcpStream::from_std);
        match library.as_str() {
            "tonic" => thread::spawn(move || runtime.block_on(serve_tonic(sockets))),
            _ => thread::spawn(move || runtime.block_on(serve_hyper(sockets))),
        };
        threads.push(sender);
    }

    for (socket, thread) in listener.incoming().zip(threads.iter().cycle()) {
        let socket = socket?;
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        thread.blocking_send(socket)?;
    }
    Ok(())
}

async fn serve_tonic(sockets: impl Stream<Item = io::Result<TcpStream>>) -> Result<(), Failure> {
    let service = tower::service_fn(async |request: Request<Body>| {
        let method = tower::service_fn(|_| ready(Ok(tonic::Response::new(()))));
        Ok::<_, Infallible>(Grpc::new(ProstCodec::<(), ()>::new()).unary(method, request).await)
    });
    Ok(tonic::transport::Server::builder().serve_with_incoming(service, sockets).await?)
}

async fn serve_hyper(mut sockets: impl Stream<Item = io::Result<TcpStream>> + Unpin) -> Result<(), Failure> {
    while let Some(socket) = sockets.next().await {
        let socket = TokioIo::new(socket?);
        tokio::spawn(async move {
            let service = hyper::service::service_fn(respond);
            auto::Builder::new(TokioExecutor::new()).serve_connection(socket, service).await
        });
    }
    Ok(())
}

async fn respond(request: Request<Incoming>) -> Result<Response<Body>, Failure> {
    let is_grpc = request.version() == Version::HTTP_2;
    request.into_body().collect().await?;
    if !is_grpc {
        return Ok(Response::new(Body::empty()));
    }

    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = Full::new(Bytes::from_static(&[0; 5])).with_trailers(ready(Some(Ok(trailers))));
    Ok(Response::builder().header(CONTENT_TYPE, "application/grpc").body(Body::new(body))?)
}
