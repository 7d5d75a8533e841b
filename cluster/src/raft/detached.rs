//! A call that runs to its end like a task, but costs a task only if its caller gives up.
//!
//! openraft queues calls without a limit, and continues a call that its caller gave up. So the permit that limits the calls must last as long.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

/// Runs within the task that awaits it. Dropped before its end, it continues as a task of its own.
pub struct DetachedOnDrop<T: Send + 'static>(Option<BoxFuture<'static, T>>);

impl<T: Send + 'static> DetachedOnDrop<T> {
    pub fn new(call: impl Future<Output = T> + Send + 'static) -> DetachedOnDrop<T> {
        DetachedOnDrop(Some(Box::pin(call)))
    }
}

impl<T: Send + 'static> Future for DetachedOnDrop<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let Some(call) = &mut self.0 else { return Poll::Pending };
        let output = ready!(call.as_mut().poll(context));
        self.0 = None;
        Poll::Ready(output)
    }
}

impl<T: Send + 'static> Drop for DetachedOnDrop<T> {
    fn drop(&mut self) {
        // Without a runtime the node has stopped.
        if let Some(call) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(call);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_call_that_its_caller_gave_up_runs_to_its_end() {
        let (answer, answered) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        let call = DetachedOnDrop::new(async move { end.send(answered.await) });

        assert!(call.now_or_never().is_none());
        answer.send(7).unwrap();

        assert_eq!(ended.await.unwrap(), Ok(7));
    }
}
