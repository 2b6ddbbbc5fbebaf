//! Measures the CPU time of every API of the in-repo broker, with some state and with ten times as much:
//! `cargo run -p highwater-tools --example api_costs -- target/release/highwater [STATE...]`.
//!
//! Each kind of state gets a new cluster. A session sends every request, and leaves about the state that
//! it found. The cost of an API is the median over the sessions of the CPU time that all nodes use from its
//! request until they are idle again. The program fails if a cost more than doubles with state that the
//! API does not need, or if the broker serves an API that the session lacks.
#![allow(clippy::print_stdout, reason = "command-line program")]

/// Builds a message, whose type cannot be constructed with a literal.
macro_rules! message {
    ($type:ty { $($field:ident: $value:expr),* $(,)? }) => {{
        let mut it = <$type>::default();
        $(it.$field = $value;)*
        it
    }};
}

mod cluster;
mod requests;
mod session;
mod states;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use kafka_protocol::messages::ApiKey;

use self::cluster::Cluster;
use self::states::State;

type Fallible<T = ()> = Result<T, Box<dyn Error>>;

const SESSIONS: i64 = 15;
const MAX_RATIO: f64 = 2.0;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Fallible {
    let mut arguments = std::env::args().skip(1);
    let program = arguments.next().ok_or("usage: api_costs HIGHWATER [STATE...]")?;
    let mut states = arguments.map(|name| State::named(&name)).collect::<Fallible<Vec<_>>>()?;
    if states.is_empty() {
        states.extend(State::ALL);
    }
    let mut failures = 0;
    for state in states {
        failures += compare(Path::new(&program), state).await?;
    }
    if failures > 0 {
        return Err(format!("{failures} costs grow with state that the API does not need").into());
    }
    Ok(())
}

/// Prints the costs at both sizes of `state`, and returns the number of those that grow too much.
async fn compare(program: &Path, state: State) -> Fallible<usize> {
    let (mut cluster, size) = (Cluster::start(program).await?, state.size());
    state.prepare(&mut cluster).await?;
    state.grow(&mut cluster, 0..size).await?;
    let small = costs(&mut cluster, 0).await?;
    state.grow(&mut cluster, size..10 * size).await?;
    let large = costs(&mut cluster, SESSIONS).await?;
    println!("{:<30}{size:>9}{:>9}    ratio", format!("{}, in µs", state.name()), 10 * size);
    let mut failures = 0;
    for key in cluster.served() {
        let api = ApiKey::try_from(key).map_err(|()| format!("API {key} is unknown"))?;
        let costs = small.get(&key).zip(large.get(&key));
        let (small, large) =
            costs.ok_or_else(|| format!("the session sends no {api:?} request"))?;
        let ratio = large.div_duration_f64(*small);
        let note = if state.needed_by().contains(&api) {
            "needs this state"
        } else if ratio > MAX_RATIO {
            failures += 1;
            "GROWS"
        } else {
            ""
        };
        let (api, small, large) = (format!("{api:?}"), small.as_micros(), large.as_micros());
        println!("  {api:<28}{small:>9}{large:>9}{ratio:>9.1}  {note}");
    }
    Ok(failures)
}

/// Returns the median cost of each API key in the sessions from number `first`.
async fn costs(cluster: &mut Cluster, first: i64) -> Fallible<BTreeMap<i16, Duration>> {
    cluster.await_idle(Duration::from_millis(200)).await?;
    cluster.samples = Some(BTreeMap::new());
    for number in first..first + SESSIONS {
        session::run(cluster, number).await?;
    }
    let median = |(key, mut samples): (i16, Vec<Duration>)| {
        samples.sort_unstable();
        (key, samples[samples.len() / 2])
    };
    Ok(cluster.samples.take().into_iter().flatten().map(median).collect())
}
