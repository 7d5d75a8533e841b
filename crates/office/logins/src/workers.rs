//! Runs the expensive part of a log-in on blocking threads. Any client can ask for a log-in, so few run at once and few wait.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::LoginRefusal;

/// Each hash takes 19 MiB and a core for some 30 ms.
const MAX_RUNNING: usize = 2;
/// Those that run or wait. Above: the log-in is refused.
const MAX_ADMITTED: usize = 32;

pub struct Workers {
    running: Arc<Semaphore>,
    admitted: Semaphore,
}

impl Default for Workers {
    fn default() -> Workers {
        Workers { running: Arc::new(Semaphore::new(MAX_RUNNING)), admitted: Semaphore::new(MAX_ADMITTED) }
    }
}

impl Workers {
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, LoginRefusal> + Send + 'static,
    ) -> Result<T, LoginRefusal> {
        let _admitted = self.admitted.try_acquire().map_err(|_| LoginRefusal::Overloaded)?;
        let running = self.running.clone().acquire_owned().await.map_err(|_| LoginRefusal::Overloaded)?;
        // The thread keeps the permit, because it goes on when the request is cancelled.
        let work = move || {
            let _running = running;
            work()
        };
        tokio::task::spawn_blocking(work).await.map_err(|_| LoginRefusal::Overloaded)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_beyond_the_queue_is_refused_at_once() {
        let workers = Workers::default();
        let queue = workers.admitted.acquire_many(MAX_ADMITTED as u32).await.unwrap();

        assert_eq!(workers.run(|| Ok(1)).await, Err(LoginRefusal::Overloaded));
        drop(queue);
        assert_eq!(workers.run(|| Ok(1)).await, Ok(1));
    }
}
