//! A proxy that puts mutual TLS and SASL in front of the in-repo broker, which has neither.
//! [`PASSWORD`] is both the password for PLAIN and the token for OAUTHBEARER.

use std::io::{Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream};
use std::thread;

use anyhow::{Result, ensure};
use bytes::{Buf as _, Bytes};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, SaslAuthenticateResponse, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _};
use wire::frame;
use wire::mock::SelfSigned;

pub(crate) const PASSWORD: &str = "correct-horse";

/// Forwards authenticated connections to `broker`. Both ends must present `certificate`.
pub(crate) fn spawn(listener: TcpListener, broker: SocketAddrV4, certificate: &SelfSigned) {
    let acceptor = certificate.acceptor(Some(certificate)).unwrap();
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let acceptor = acceptor.clone();
            thread::spawn(move || serve(acceptor.accept(client)?, TcpStream::connect(broker)?));
        }
    });
}

fn serve(mut client: impl Read + Write, mut broker: TcpStream) -> Result<()> {
    let mut is_authenticated = false;
    loop {
        let request = read_frame(&mut client)?;
        let mut header = request.clone();
        let (api, version) = (ApiKey::try_from(header.get_i16()), header.get_i16());
        let mut response = header.get_i32().to_be_bytes().to_vec();
        let mut forward = || -> Result<Bytes> {
            broker.write_all(&frame::encode(&request)?)?;
            Ok(read_frame(&mut broker)?.split_off(4))
        };
        match api {
            Ok(ApiKey::ApiVersions) => {
                let mut versions = ApiVersionsResponse::decode(&mut forward()?, version)?;
                for api in [ApiKey::SaslHandshake, ApiKey::SaslAuthenticate] {
                    let entry = ApiVersion::default().with_api_key(api as i16).with_max_version(1);
                    versions.api_keys.push(entry);
                }
                versions.encode(&mut response, version)?;
            }
            Ok(ApiKey::SaslHandshake) => {
                SaslHandshakeResponse::default().encode(&mut response, version)?;
            }
            Ok(ApiKey::SaslAuthenticate) => {
                is_authenticated = [format!("\0user\0{PASSWORD}"), format!("{PASSWORD}\x01\x01")]
                    .iter()
                    .any(|message| request.ends_with(message.as_bytes()));
                let mut result = SaslAuthenticateResponse::default();
                if !is_authenticated {
                    result.error_code = ResponseError::SaslAuthenticationFailed.code();
                }
                result.encode(&mut response, version)?;
            }
            _ => {
                ensure!(is_authenticated);
                response.extend(forward()?);
            }
        }
        client.write_all(&frame::encode(&response)?)?;
    }
}

pub(crate) fn read_frame(stream: &mut impl Read) -> Result<Bytes> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut payload = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut payload)?;
    Ok(payload.into())
}
