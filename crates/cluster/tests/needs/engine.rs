//! Queries the Docker engine independently of the code under test.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;

/// Returns the ids of all containers and networks with this label.
pub(crate) fn labelled(label: &str) -> Vec<String> {
    let filter = format!("filters=%7B%22label%22%3A%5B%22{}%22%5D%7D", label.replace('=', "%3D"));
    ["/containers/json?all=1&", "/networks?"]
        .iter()
        .flat_map(|path| {
            let response = get(&format!("{path}{filter}"));
            let found: Vec<serde_json::Value> =
                serde_json::from_str(&response).expect("parse the JSON array");
            found.into_iter().map(|it| it["Id"].as_str().expect("read the ID").to_owned())
        })
        .collect()
}

fn get(path: &str) -> String {
    let host = std::env::var("DOCKER_HOST").unwrap_or_default();
    let socket = host.strip_prefix("unix://").unwrap_or("/var/run/docker.sock");
    let mut stream = UnixStream::connect(socket).expect("open the socket");
    write!(stream, "GET {path} HTTP/1.0\r\nHost: docker\r\n\r\n").expect("send on the socket");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("get a response");
    response.split_once("\r\n\r\n").expect("find the response body").1.to_owned()
}
