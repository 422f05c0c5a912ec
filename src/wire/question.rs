//! Sends one request over a dedicated connection. It serves nodes without a link between them,
//! because one of them has left the cluster or has not joined yet.

use bytes::BytesMut;
use tokio::io::AsyncReadExt as _;

use super::frame::{Frame, FrameKind, encode};
use super::operation::BridgeRequest;
use super::transport::{ByteStream, send};

/// The maximum size of the request or reply frame.
const ANSWER_MAX_BYTES: usize = 1 << 20;

/// Sends the request and waits for the reply. Returns `None` if the connection ends, or if the
/// reply is an error or malformed.
pub async fn ask<M: BridgeRequest>(stream: &mut dyn ByteStream, question: &M) -> Option<M::Reply> {
    let mut buffer = BytesMut::new();
    encode(&mut buffer, FrameKind::Request, M::OPERATION.number(), 1, question, ANSWER_MAX_BYTES).ok()?;
    send(stream, &buffer).await.ok()?;
    buffer.clear();
    loop {
        while let Some(frame) = Frame::take(&mut buffer, ANSWER_MAX_BYTES).ok()? {
            if frame.kind == FrameKind::Reply {
                return frame.decode::<Result<M::Reply, M::Error>>().ok()?.ok();
            }
        }
        if stream.read_buf(&mut buffer).await.ok()? == 0 {
            return None;
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use slipring_messages::LinkError;
    use slipring_messages::metadata::ReadEpoch;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::ask;
    use crate::frame::{Frame, FrameKind, encode};

    #[tokio::test]
    async fn the_answer_is_found_behind_pings() {
        let (mut near, mut far) = duplex(1 << 10);
        let answering = async move {
            let mut buffer = BytesMut::new();
            let asked = loop {
                far.read_buf(&mut buffer).await.unwrap();
                if let Some(frame) = Frame::take(&mut buffer, 100).unwrap() {
                    break frame;
                }
            };
            let mut out = BytesMut::new();
            encode(&mut out, FrameKind::Ping, 0, 9, &(), 100).unwrap();
            let answer: Result<u64, LinkError> = Ok(7);
            encode(&mut out, FrameKind::Reply, asked.operation, asked.id, &answer, 100).unwrap();
            far.write_all(&out).await.unwrap();
        };
        let (answer, ()) = tokio::join!(ask(&mut near, &ReadEpoch), answering);
        assert_eq!(answer, Some(7));
    }

    #[tokio::test]
    async fn a_closed_connection_yields_no_reply() {
        let (mut near, far) = duplex(1 << 10);
        drop(far);
        assert!(ask(&mut near, &ReadEpoch).await.is_none());
    }
}
