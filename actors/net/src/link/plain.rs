//! Links over streams that are private already, such as the pipes of ssh: no TLS, and no identity at either end.
//!
//! A login script may print anything before a worker starts. So the worker sends a line with [`WORKER`] first, and the
//! runner answers with one byte when it wants the link to begin, or with a line that sends the worker away.

use std::any::Any;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use actix::{Actor, Addr, Recipient};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf,
};
use tokio::sync::oneshot;

use super::actor::{Link, LinkId, LinkNews, Settings};
use super::connect::{ByteStream, Secured};
use super::end::End;
use super::pump::WireMessage;
use super::tls::Admission;
use crate::Endpoint;
use crate::trust::TrustedKeys;
use crate::trust::identity::Identity;

/// The first word of a worker's greeting. A worker that joins adds its id, and the name of its machine.
pub const WORKER: &str = "flotilla-worker";
/// The runner's answer if the link begins.
const BEGIN: u8 = b'\n';
/// The runner's answer if it does not need the worker. The reason follows, up to the end of the stream.
const LEAVE: u8 = b'!';
/// The maximum number of bytes that are skipped before a line of ours.
const MAX_NOISE: u64 = 1 << 20;

impl<M: WireMessage> Link<M> {
    /// Starts a link over a stream after the greeting. Both ends count as [`Identity::anonymous`].
    pub fn over(
        id: u64,
        stream: Box<dyn ByteStream>,
        settings: Rc<Settings>,
        owner: Recipient<LinkNews<M>>,
    ) -> Addr<Self> {
        Self::plain(id, stream, settings, owner).start()
    }

    /// Runs a link as [`over`](Self::over) does, and returns how it has ended, whoever owns it by then. `None` means
    /// that the link's actor has died.
    pub async fn run_over(
        id: u64,
        stream: Box<dyn ByteStream>,
        settings: Rc<Settings>,
        owner: Recipient<LinkNews<M>>,
    ) -> Option<End> {
        let (witness, end) = oneshot::channel();
        let mut link = Self::plain(id, stream, settings, owner);
        link.witness = Some(witness);
        link.start();
        end.await.ok()
    }

    fn plain(
        id: u64,
        stream: Box<dyn ByteStream>,
        settings: Rc<Settings>,
        owner: Recipient<LinkNews<M>>,
    ) -> Self {
        let anybody = Identity::anonymous();
        let secured = Secured {
            stream,
            key: anybody.public_key(),
            exporter: [0; 32],
        };
        let admission = Admission::TrustedKeys(TrustedKeys::from_iter([anybody.fingerprint()]));
        let securing = Box::pin(async { Ok(secured) });
        let place = Endpoint::Unix("a pipe".into());
        Self::new(
            LinkId::Dialled(id),
            place,
            securing,
            admission,
            settings,
            None,
            owner,
        )
    }
}

/// What a runner answers to a worker's greeting.
#[derive(Debug, PartialEq, Eq)]
pub enum Reception {
    /// The link begins.
    Begin,
    /// The runner does not need the worker, for this reason.
    Leave(String),
}

/// The worker's side of the greeting, which ends with these words. Waits until the runner answers.
///
/// # Errors
/// The stream has ended or failed.
pub async fn greet(stream: &mut (impl ByteStream + ?Sized), words: &str) -> io::Result<Reception> {
    stream
        .write_all(format!("\n{WORKER} {words}\n").as_bytes())
        .await?;
    stream.flush().await?;
    match stream.read_u8().await? {
        BEGIN => Ok(Reception::Begin),
        LEAVE => {
            let mut reason = Vec::new();
            // What has arrived of the reason will do.
            let _ = stream.take(MAX_NOISE).read_to_end(&mut reason).await;
            Ok(Reception::Leave(untrusted_text(reason, LONG)))
        }
        _ => Err(io::Error::other("the other end is not a runner")),
    }
}

/// The runner's answer to the greeting of a worker that it does not need.
///
/// # Errors
/// The stream has failed.
pub async fn send_away(stream: &mut (impl ByteStream + ?Sized), reason: &str) -> io::Result<()> {
    stream.write_all(&[LEAVE]).await?;
    stream.write_all(reason.as_bytes()).await?;
    stream.shutdown().await
}

/// The runner's answer to the greeting.
///
/// # Errors
/// The stream has failed.
pub async fn begin(stream: &mut (impl ByteStream + ?Sized)) -> io::Result<()> {
    stream.write_all(&[BEGIN]).await?;
    stream.flush().await
}

/// Skips lines until one begins with one of these words. Returns the word and the rest of the line.
///
/// # Errors
/// The text that was skipped, if the stream ends or fails before, or has more than a MiB of it.
pub async fn find_line<'w>(
    stream: &mut (impl AsyncBufRead + Unpin),
    words: &[&'w str],
) -> Result<(&'w str, String), Vec<u8>> {
    let mut stream = stream.take(MAX_NOISE);
    let mut read = Vec::new();
    loop {
        let start = read.len();
        // An error leaves the line without its end, as the end of the stream does.
        let _ = stream.read_until(b'\n', &mut read).await;
        let Some(line) = read[start..].strip_suffix(b"\n") else {
            return Err(read);
        };
        let text = String::from_utf8_lossy(line);
        let (first, rest) = text.split_once(' ').unwrap_or((&text, ""));
        if let Some(word) = words.iter().find(|word| **word == first) {
            return Ok((word, rest.to_owned()));
        }
    }
}

/// One stream made of two. Shutting it down closes the writer, which is the only way for a pipe to end.
pub struct Duplex<R, W> {
    reader: R,
    writer: Option<W>,
    _kept: Box<dyn Any>,
}

impl<R, W> Duplex<R, W> {
    /// Joins the two. `kept` is dropped together with the stream.
    pub fn new(reader: R, writer: W, kept: impl Any) -> Self {
        Self {
            reader,
            writer: Some(writer),
            _kept: Box::new(kept),
        }
    }
}

impl<R: AsyncRead + Unpin, W: Unpin> AsyncRead for Duplex<R, W> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(cx, to)
    }
}

impl<R: Unpin, W: AsyncWrite + Unpin> AsyncWrite for Duplex<R, W> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.writer.as_mut().ok_or(io::ErrorKind::BrokenPipe)?).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer.as_mut().map_or(Poll::Ready(Ok(())), |writer| {
            Pin::new(writer).poll_flush(cx)
        })
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(writer) = &mut self.writer {
            ready!(Pin::new(writer).poll_shutdown(cx))?;
        }
        self.writer = None;
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_rt::test]
    async fn the_output_of_login_scripts_is_skipped_and_nothing_after_the_line_is_read() {
        let mut stream = &b"Welcome \xff\nflotilla-workers 1\nflotilla-worker 7\nframe"[..];
        assert_eq!(
            find_line(&mut stream, &["other", WORKER]).await,
            Ok((WORKER, "7".into()))
        );
        assert_eq!(stream, b"frame");
        assert_eq!(
            find_line(&mut &b"a\nflotilla-worker 7"[..], &[WORKER]).await,
            Err("a\nflotilla-worker 7".into())
        );
        let mut endless = tokio::io::BufReader::new(tokio::io::repeat(b'\n'));
        assert!(find_line(&mut endless, &[WORKER]).await.is_err());
    }
}
