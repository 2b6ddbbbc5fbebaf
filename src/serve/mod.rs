//! A web interface to the results directory. Every view has its own URL, and the lists and
//! comparisons are also available with a `.json` suffix.
//!
//! | file | purpose |
//! |---|---|
//! | `place.rs` | confines paths to the results directory |
//! | `rows.rs` | table rows for runs and nightlies |
//! | `pages.rs`, `nights.rs` | HTML templates |
//! | `mod.rs` | routes and handlers |
//!
//! The server is read-only and accepts only GET and HEAD.

mod nights;
mod pages;
mod place;
mod rows;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path as AtPath, Query, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Json, Response};
use axum::routing::get;
use campaign::findings::Register;
use campaign::known::notices;
use history::History;
use place::Place;
use report::page::page_of_run;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::RunDir;
use rows::{Filter, Rows};
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;
use tokio_util::io::ReaderStream;

use crate::known_issues::with_defects;

/// Content security policy that blocks external resources.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

struct Site {
    rows: Rows,
    bind: SocketAddr,
}

/// Serves `results` until interrupted. Calls `ready` with the address once it is listening.
///
/// # Errors
/// Fails if `bind` cannot be bound.
pub(crate) async fn serve(
    results: PathBuf,
    bind: SocketAddr,
    interrupts: &Interrupts,
    ready: impl FnOnce(SocketAddr),
) -> Result<(), Failure> {
    let unavailable =
        |error: std::io::Error| Failure::unavailable(format!("--bind {bind}: {error}"));
    let listener = TcpListener::bind(bind).await.map_err(unavailable)?;
    let bind = listener.local_addr().map_err(unavailable)?;
    ready(bind);
    let site = Arc::new(Site { rows: Rows::new(results), bind });
    let stop = interrupts.clone();
    axum::serve(listener, router(site))
        .with_graceful_shutdown(async move { stop.stopped().await })
        .await
        .map_err(unavailable)
}

fn router(site: Arc<Site>) -> Router {
    Router::new()
        .route("/", get(start))
        .route("/runs", get(runs))
        .route("/runs.json", get(runs_json))
        .route("/run/{*path}", get(run))
        .route("/file/{*path}", get(file))
        .route("/nights", get(nights))
        .route("/nights.json", get(nights_json))
        .route("/night/{*path}", get(night))
        .route("/findings", get(findings))
        .route("/findings.json", get(findings_json))
        .route("/finding/{id}", get(finding))
        .route("/finding/{id}/{file}", get(regression_test))
        .route("/compare", get(compare))
        .route("/compare.json", get(compare_json))
        .layer(from_fn_with_state(Arc::clone(&site), guard))
        .with_state(site)
}

/// Adds security headers and, on a loopback address, rejects foreign `Host` headers. Otherwise
/// another site could read the results through DNS rebinding, which makes its requests same-origin.
async fn guard(State(site): State<Arc<Site>>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    if site.bind.ip().is_loopback() && !host.is_some_and(|host| names_this(host, site.bind)) {
        let notice = "This server accepts only local requests. Open http://localhost:PORT.";
        return (StatusCode::FORBIDDEN, notice).into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

fn names_this(host: &str, bind: SocketAddr) -> bool {
    let name = host.strip_suffix(&format!(":{}", bind.port())).unwrap_or(host);
    let name = name.trim_start_matches('[').trim_end_matches(']');
    name.eq_ignore_ascii_case("localhost") || name.parse() == Ok(bind.ip())
}

type At<T> = (State<Arc<Site>>, Query<T>);

/// Serves the latest night, or the runs if there is none or the URL has a filter.
async fn start((State(site), Query(filter)): At<Filter>) -> Response {
    shown(move || {
        let latest =
            site.rows.night_names().into_iter().next().filter(|_| filter == Filter::default());
        let night = latest.map(|name| format!("nightly/{name}"));
        let page = night.and_then(|name| Some(nights::night(&site.rows.place(&name)?.path, &name)));
        match page.transpose()?.flatten() {
            Some(page) => Ok(page),
            None => site.rows.runs(&filter).map(|rows| pages::runs(&rows, &filter)),
        }
    })
    .await
}

async fn night(State(site): State<Arc<Site>>, AtPath(name): AtPath<String>) -> Response {
    let Some(Place { path, .. }) = site.rows.place(&name) else { return gone() };
    shown_if_found(move || nights::night(&path, &name)).await
}

async fn findings(State(site): State<Arc<Site>>) -> Response {
    shown(move || nights::findings(site.rows.results())).await
}

async fn finding(State(site): State<Arc<Site>>, AtPath(id): AtPath<String>) -> Response {
    shown_if_found(move || nights::finding(site.rows.results(), &id)).await
}

async fn shown_if_found(
    render: impl FnOnce() -> Result<Option<String>, Failure> + Send + 'static,
) -> Response {
    match spawn_blocking(render).await {
        Ok(Ok(page)) => page.map_or_else(gone, |page| Html(page).into_response()),
        Ok(Err(failure)) => problem(&failure.message),
        Err(error) => problem(&error.to_string()),
    }
}

/// Serves the test of a finding under any name, which a browser then gives to the download.
async fn regression_test(
    State(site): State<Arc<Site>>,
    AtPath((id, _)): AtPath<(String, String)>,
) -> Response {
    let read = move || {
        Register::read(site.rows.results())
            .ok()?
            .find(&id)
            .ok()?
            .regression_test(site.rows.results())
    };
    let text = spawn_blocking(read).await.ok().flatten();
    text.map_or_else(gone, |text| {
        ([(header::CONTENT_TYPE, "application/toml")], text).into_response()
    })
}

async fn findings_json(State(site): State<Arc<Site>>) -> Response {
    match spawn_blocking(move || Register::read(site.rows.results())).await {
        Ok(Ok(register)) => Json(register.json()).into_response(),
        other => problem(&format!("{other:?}")),
    }
}

async fn runs((State(site), Query(filter)): At<Filter>) -> Response {
    shown(move || site.rows.runs(&filter).map(|rows| pages::runs(&rows, &filter))).await
}

async fn runs_json((State(site), Query(filter)): At<Filter>) -> Response {
    match spawn_blocking(move || site.rows.runs(&filter)).await {
        Ok(Ok(rows)) => Json(rows).into_response(),
        other => problem(&format!("{other:?}")),
    }
}

async fn nights(State(site): State<Arc<Site>>) -> Response {
    shown(move || {
        let all = site.rows.nights()?;
        Ok(nights::grid(&all, &site.rows.points(&all)?))
    })
    .await
}

async fn nights_json(State(site): State<Arc<Site>>) -> Response {
    match spawn_blocking(move || site.rows.nights()).await {
        Ok(Ok(nights)) => Json(nights).into_response(),
        Ok(Err(failure)) => problem(&failure.message),
        Err(error) => problem(&error.to_string()),
    }
}

async fn compare((State(site), Query(pairs)): At<Vec<(String, String)>>) -> Response {
    shown(move || site.rows.side_by_side(&chosen(pairs)).map(|both| pages::comparison(&both))).await
}

async fn compare_json((State(site), Query(pairs)): At<Vec<(String, String)>>) -> Response {
    match spawn_blocking(move || site.rows.side_by_side(&chosen(pairs))).await {
        Ok(Ok(both)) => Json(both).into_response(),
        other => problem(&format!("{other:?}")),
    }
}

/// Extracts the runs from a query such as `run=a&run=b`.
fn chosen(pairs: Vec<(String, String)>) -> Vec<String> {
    pairs.into_iter().filter(|(name, _)| name == "run").map(|(_, run)| run).collect()
}

/// Serves a run's report, or a partial report if the run is in progress.
async fn run(State(site): State<Arc<Site>>, AtPath(name): AtPath<String>) -> Response {
    let Some(Place { path, .. }) = site.rows.place(&name) else { return gone() };
    shown(move || {
        let run = RunDir::open(path);
        let written = run.path().join("report.html");
        if let Ok(page) = std::fs::read_to_string(&written) {
            return Ok(page);
        }
        let verdict = run.read_verdict().ok().flatten();
        let history = run.history();
        if let Some(verdict) = verdict.as_ref().filter(|_| !history.exists()) {
            return Ok(pages::without_history(&name, &verdict.valid.to_string()));
        }
        let file = std::fs::File::open(&history)
            .map_err(|error| Failure::bad_data(format!("{}: {error}", history.display())))?;
        let history = History::read(file).map_err(|error| Failure::bad_data(error.to_string()))?;
        let goes_on = verdict.is_none() && rows::is_going_on(run.path());
        let verdict =
            verdict.unwrap_or_else(|| diagnosis::judge(&history, &checkers::Options::default()));
        let known = if goes_on {
            report::Notices::default()
        } else {
            notices(&history, &verdict, Some(run.path()))
        };
        page_of_run(&run, &history, &verdict, &with_defects(known, &run, &verdict), goes_on)
    })
    .await
}

/// Serves a directory listing or a stored file. Files hold user content, so they are never served
/// as HTML.
async fn file(State(site): State<Arc<Site>>, AtPath(path): AtPath<String>) -> Response {
    let Some(Place { path, .. }) = site.rows.place(&path) else { return gone() };
    if path.is_dir() {
        return shown(move || Ok(pages::folder(&path, &rows::names(&path)))).await;
    }
    let Ok(file) = tokio::fs::File::open(&path).await else { return gone() };
    let json = path.extension().is_some_and(|end| end == "json");
    let kind = if json { "application/json" } else { "text/plain; charset=utf-8" };
    let body = Body::from_stream(ReaderStream::new(file));
    ([(header::CONTENT_TYPE, kind)], body).into_response()
}

/// Renders a page on the blocking pool, because it may read large files.
async fn shown(make: impl FnOnce() -> Result<String, Failure> + Send + 'static) -> Response {
    match spawn_blocking(make).await {
        Ok(Ok(page)) => Html(page).into_response(),
        Ok(Err(failure)) => problem(&failure.message),
        Err(error) => problem(&error.to_string()),
    }
}

fn gone() -> Response {
    (StatusCode::NOT_FOUND, Html(pages::notice("Run or file not found."))).into_response()
}

fn problem(why: &str) -> Response {
    (StatusCode::INTERNAL_SERVER_ERROR, Html(pages::notice(why))).into_response()
}

/// Returns a warning if `bind` exposes the results to other hosts.
pub(crate) fn exposes(bind: SocketAddr, results: &Path) -> Option<String> {
    (!bind.ip().is_loopback()).then(|| {
        format!(
            "{bind} has no authentication and exposes the histories, logs and broker configs in {}",
            results.display()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_server_accepts_only_local_host_headers() {
        let bind: SocketAddr = "127.0.0.1:8080".parse().unwrap();
        for (host, is_this) in [
            ("localhost:8080", true),
            ("127.0.0.1:8080", true),
            ("LOCALHOST", true),
            ("evil.example:8080", false),
            ("localhost.evil.example", false),
            ("", false),
        ] {
            assert_eq!(names_this(host, bind), is_this, "{host}");
        }
        assert!(names_this("[::1]:8080", "[::1]:8080".parse().unwrap()));
    }
}
