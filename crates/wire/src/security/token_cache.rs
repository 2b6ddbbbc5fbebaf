//! Keeps one valid token for all clients of the process.
//!
//! A thread fetches the first token on demand, and the next at half of each token's lifetime, so no
//! client waits for the provider again. If a refresh fails, the old token is used until it expires.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use tokio::sync::watch;

use super::token::Token;
use super::token_source::TokenSource;
use crate::backoff::Backoff;

const RETRY: Backoff = Backoff::seconds(1, 30);
/// Bounds the rate of requests to a provider that returns a cached token until it expires.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum age at which a token is replaced because a broker rejected it.
const MIN_REJECTED_AGE: Duration = Duration::from_secs(10);

pub(crate) struct TokenCache {
    source: Arc<TokenSource>,
    refresher: OnceLock<Refresher>,
}

/// The handle of the thread, which ends when this is dropped.
struct Refresher {
    state: watch::Receiver<State>,
    rejections: SyncSender<()>,
}

#[derive(Default)]
struct State {
    token: Option<Token>,
    /// The reason why the last attempt failed.
    error: Option<String>,
}

impl TokenCache {
    pub(super) fn new(source: TokenSource) -> Self {
        Self { source: Arc::new(source), refresher: OnceLock::new() }
    }

    /// Like [`Self::current`], but waits for the result of the first attempt.
    pub(crate) async fn get(&self) -> Result<Token, String> {
        let mut state = self.refresher().state.clone();
        // An error means that the thread has ended, which leaves the state without a token.
        drop(state.wait_for(|state| state.token.is_some() || state.error.is_some()).await);
        self.current()
    }

    pub(super) fn current(&self) -> Result<Token, String> {
        let state = self.refresher().state.borrow();
        state.token.clone().filter(|token| !token.remaining().is_zero()).ok_or_else(|| {
            let reason = state.error.as_deref().unwrap_or("the provider has not responded yet");
            format!("cannot get an OAuth token: {reason}")
        })
    }

    /// Refreshes the token early, because it may have been revoked or have a shorter life than assumed.
    pub(super) fn note_rejection(&self) {
        // An error means that a refresh has already been requested.
        let _ = self.refresher().rejections.try_send(());
    }

    fn refresher(&self) -> &Refresher {
        self.refresher.get_or_init(|| {
            let ((sender, state), (rejections, receiver)) =
                (watch::channel(State::default()), mpsc::sync_channel(1));
            let (source, own_sender) = (Arc::clone(&self.source), sender.clone());
            let thread = thread::Builder::new().name("token-refresh".to_owned());
            if let Err(error) = thread.spawn(move || refresh(&source, &sender, &receiver)) {
                own_sender.send_modify(|state| state.error = Some(error.to_string()));
            }
            Refresher { state, rejections }
        })
    }
}

fn refresh(source: &TokenSource, state: &watch::Sender<State>, rejections: &Receiver<()>) {
    let mut retry_delay = None;
    loop {
        let delay = match source.fetch() {
            Ok(token) => {
                let remaining = token.remaining();
                tracing::debug!("got an OAuth token that expires in {} s", remaining.as_secs());
                state.send_replace(State { token: Some(token), error: None });
                retry_delay = None;
                MIN_INTERVAL.max(remaining / 2)
            }
            Err(error) => {
                // The caller reports a failure to get the first token.
                if state.borrow().token.is_some() {
                    tracing::warn!("cannot refresh the OAuth token: {error}");
                }
                state.send_modify(|state| state.error = Some(error));
                let delay = RETRY.after(retry_delay);
                *retry_delay.insert(delay)
            }
        };
        thread::sleep(delay.min(MIN_REJECTED_AGE));
        let rest = delay.saturating_sub(MIN_REJECTED_AGE);
        if rejections.recv_timeout(rest) == Err(RecvTimeoutError::Disconnected) {
            return;
        }
    }
}
