//! Tests of a deadline that expires in the middle of a response message.

use std::error::Error as _;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tonic::body::Body;
use tonic::{Code, Status};

use super::World;
use crate::transport::deadline::hold;

#[tokio::test]
async fn trailers_follow_only_a_whole_message() {
    const MESSAGES: &[u8] = b"\0\0\0\0\x03abc\0\0\0\0\0\0\0\0\0\x01d";
    for sent in 0..=MESSAGES.len() {
        let world = World::new();
        let piece = |piece: &'static [u8]| Ok::<_, Status>(Frame::data(Bytes::from_static(piece)));
        let pieces: Vec<_> = MESSAGES[..sent].chunks(3).map(piece).collect();
        let body = Body::new(StreamBody::new(stream::iter(pieces).chain(stream::pending())));
        let held = hold(http::Response::new(body), world.clock.sleep(Duration::from_secs(1)));
        world.still.advance(Duration::from_secs(1));
        let end = held.into_body().collect().await;
        if [0, 8, 13, 19].contains(&sent) {
            assert_eq!(end.unwrap().trailers().unwrap()["grpc-status"], "4");
        } else {
            let status = end.unwrap_err();
            let reset = status.source().unwrap().downcast_ref::<h2::Error>().unwrap();
            assert_eq!(status.code(), Code::DeadlineExceeded);
            assert_eq!(reset.reason(), Some(h2::Reason::CANCEL));
        }
    }
}
