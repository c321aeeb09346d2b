//! A mock name server, for behaviour that is hard to get from a real one.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
};

use beamline_node::dns::DnsOptions;
use tokio::net::UdpSocket;

pub(crate) const A: u16 = 1;
pub(crate) const AAAA: u16 = 28;
pub(crate) const SRV: u16 = 33;
const SOA: u16 = 6;
const OPT: u16 = 41;

pub(crate) const FORMERR: u8 = 1;
pub(crate) const SERVFAIL: u8 = 2;
pub(crate) const NXDOMAIN: u8 = 3;
pub(crate) const NOTIMP: u8 = 4;
pub(crate) const REFUSED: u8 = 5;

/// A DNS question that the server received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Question {
    pub(crate) name: String,
    pub(crate) record_type: u16,
    pub(crate) has_edns: bool,
}

/// A scripted reply.
#[derive(Debug, Clone)]
pub(crate) enum Reply {
    /// Address records, filtered to the requested family.
    Addresses(Vec<IpAddr>),
    /// SRV records with these targets.
    Targets(Vec<String>),
    /// An error code. An [`NXDOMAIN`] reply allows caching for an hour.
    Error(u8),
    Silence,
}

impl Reply {
    pub(crate) fn addresses(list: &[&str]) -> Self {
        Self::Addresses(list.iter().map(|address| address.parse().unwrap()).collect())
    }
}

pub(crate) struct NameServer {
    address: SocketAddr,
    questions: Arc<Mutex<Vec<Question>>>,
}

impl NameServer {
    /// Starts the server. Its records have a TTL of ten minutes, like Docker's.
    pub(crate) async fn start(mut reply: impl FnMut(&Question) -> Reply + Send + 'static) -> Self {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = socket.local_addr().unwrap();
        let questions: Arc<Mutex<Vec<Question>>> = Arc::default();
        let log = questions.clone();
        tokio::spawn(async move {
            let mut packet = [0; 4096];
            loop {
                let (length, from) = socket.recv_from(&mut packet).await.unwrap();
                let (question, end) = read(&packet[..length]);
                let reply = reply(&question);
                log.lock().unwrap().push(question.clone());
                if let Some(answer) = write(&packet[..end], question.record_type, &reply) {
                    socket.send_to(&answer, from).await.unwrap();
                }
            }
        });
        Self { address, questions }
    }

    pub(crate) fn questions(&self) -> Vec<Question> {
        self.questions.lock().unwrap().clone()
    }

    /// Returns options that use only `servers`, with no search domains.
    pub(crate) fn options(servers: &[&NameServer]) -> DnsOptions {
        let mut options = DnsOptions::default();
        options.nameservers = servers.iter().map(|server| server.address).collect();
        options.search = Some(vec![]);
        options
    }
}

/// Parses the question and returns it with the offset where it ends.
fn read(packet: &[u8]) -> (Question, usize) {
    let mut name = String::new();
    let mut at = 12;
    while packet[at] != 0 {
        let end = at + 1 + usize::from(packet[at]);
        name += &format!("{}.", String::from_utf8_lossy(&packet[at + 1..end]));
        at = end;
    }
    let end = at + 5;
    let record_type = u16::from_be_bytes([packet[at + 1], packet[at + 2]]);
    // OPT is the only additional record that a client sends.
    let has_edns = packet.get(end + 1..end + 3) == Some(&OPT.to_be_bytes());
    (Question { name, record_type, has_edns }, end)
}

fn write(question: &[u8], record_type: u16, reply: &Reply) -> Option<Vec<u8>> {
    let data: Vec<Vec<u8>> = match reply {
        Reply::Addresses(addresses) => {
            let bytes = addresses.iter().filter_map(|address| match address {
                IpAddr::V4(v4) if record_type == A => Some(v4.octets().to_vec()),
                IpAddr::V6(v6) if record_type == AAAA => Some(v6.octets().to_vec()),
                _ => None,
            });
            bytes.collect()
        }
        Reply::Targets(hosts) if record_type == SRV => hosts.iter().map(|host| target(host)).collect(),
        Reply::Silence => return None,
        _ => Vec::new(),
    };
    let code = if let Reply::Error(code) = reply { *code } else { 0 };
    let mut answer = question.to_vec();
    answer[2..4].copy_from_slice(&[0x85, 0x80 | code]);
    answer[4..12].copy_from_slice(&[0, 1, 0, u8::try_from(data.len()).unwrap(), 0, u8::from(code == NXDOMAIN), 0, 0]);
    for data in data {
        record(&mut answer, &[0xc0, 12], record_type, 600, &data);
    }
    if code == NXDOMAIN {
        let hour = 3600_u32.to_be_bytes();
        record(&mut answer, &[0], SOA, 3600, &[&[0, 0][..], &hour, &hour, &hour, &hour, &hour].concat());
    }
    Some(answer)
}

fn record(answer: &mut Vec<u8>, name: &[u8], record_type: u16, ttl: u32, data: &[u8]) {
    answer.extend(name);
    answer.extend(record_type.to_be_bytes());
    answer.extend([0, 1]);
    answer.extend(ttl.to_be_bytes());
    answer.extend(u16::try_from(data.len()).unwrap().to_be_bytes());
    answer.extend(data);
}

/// Encodes SRV record data: priority, weight, port and host.
fn target(host: &str) -> Vec<u8> {
    let mut data = vec![0; 6];
    for label in host.split('.') {
        data.push(u8::try_from(label.len()).unwrap());
        data.extend(label.as_bytes());
    }
    data.push(0);
    data
}
