//! Tests that a run detects altered records, through a proxy that changes Fetch responses.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::thread;

use anyhow::Result;
use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::{ApiKey, FetchResponse, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _};
use kafka_protocol::records::Compression;
use libtest_mimic::Trial;
use wire::frame;
use wire::records::{NO_SEQUENCE, Payload, ProducerId, decode_batches, encode_batch};

use crate::driver::{highwater, json, output_text};
use crate::evidence::TestDir;
use crate::existing_cluster::broker;
use crate::gateway::read_frame;
use crate::needs::trial;

const ALTERED_OFFSET: i64 = 5;

pub(crate) fn trials() -> Vec<Trial> {
    vec![trial("records::altered_timestamp_is_invalid", &[], altered_timestamp_is_invalid)]
}

fn altered_timestamp_is_invalid() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let cluster = broker(&format!("advertised.listeners=CLIENT://{address},BROKER://{address}"));
    let upstream = cluster.clients[0];
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            thread::spawn(move || serve(client, TcpStream::connect(upstream)?));
        }
    });
    let results = TestDir::new();
    let test = format!(
        "test --bootstrap-server {address} --time-limit 2s --topics t --partitions 1 \
         --vary-records 5000 --results"
    );
    let path = results.path().to_string_lossy();
    let output = highwater(&test.split(' ').chain([&*path]).collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    let verdict = json(results.path(), "verdict.json");
    assert_eq!(verdict["checks"]["records.consumers"]["status"], "failed", "{verdict}");
    for example in verdict["anomalies"]["corrupt-record"]["examples"].as_array().unwrap() {
        let expected = format!("at offset {ALTERED_OFFSET} has the timestamp");
        assert!(example["text"].as_str().unwrap().contains(&expected), "{example}");
    }
}

fn serve(mut client: TcpStream, mut broker: TcpStream) -> Result<()> {
    loop {
        let mut request = read_frame(&mut client)?;
        broker.write_all(&frame::encode(&request)?)?;
        let mut response = read_frame(&mut broker)?;
        if request.get_i16() == ApiKey::Fetch as i16 {
            response = alter_response(&response, request.get_i16())?.into();
        }
        client.write_all(&frame::encode(&response)?)?;
    }
}

fn alter_response(frame: &Bytes, version: i16) -> Result<Vec<u8>> {
    let mut body = frame.clone();
    ResponseHeader::decode(&mut body, FetchResponse::header_version(version))?;
    let mut altered = frame[..frame.len() - body.len()].to_vec();
    let mut response = FetchResponse::decode(&mut body, version)?;
    for data in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
        data.records = Some(alter_records(data.records.take().unwrap_or_default())?.into());
    }
    response.encode(&mut altered, version)?;
    Ok(altered)
}

/// Encodes each record as a batch of its own, and adds a millisecond to one timestamp.
fn alter_records(batches: Bytes) -> Result<Vec<u8>> {
    let mut altered = Vec::new();
    for record in decode_batches(batches, 0)?.0 {
        let time_ms = record.timestamp + i64::from(record.offset == ALTERED_OFFSET);
        let (key, value, headers) = (record.key, record.value, record.headers);
        let payloads = vec![Payload { key, value, time_ms, headers }];
        let batch = encode_batch(ProducerId::NONE, NO_SEQUENCE, payloads, Compression::None)?;
        // The CRC does not cover the base offset.
        altered.extend(record.offset.to_be_bytes());
        altered.extend_from_slice(&batch[size_of::<i64>()..]);
    }
    Ok(altered)
}
