//! Tests `kubernetes_trusted_peer_cert_file` against a local TLS server that lists one pod.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use beamline_cluster::strategy::kubernetes::Lookup;
use beamline_cluster::{Cluster, Kubernetes, Topologies, Topology};
use beamline_node::ErrorChain;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use test_support::until;

use crate::strategies::FakeNode;

const PODS: &str = r#"{"metadata": {}, "items": [{"status": {"phase": "Running", "podIP": "10.0.0.2"}}]}"#;

struct Api {
    config: Kubernetes,
    folder: tempfile::TempDir,
    key: KeyPair,
    tls: Arc<Mutex<Option<Arc<ServerConfig>>>>,
    /// The number of requests that have arrived with the token.
    tokens: Arc<AtomicUsize>,
}

impl Api {
    fn start() -> Api {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("token"), "hush").unwrap();
        let mut config = Kubernetes::new("app", "a=b");
        config.master = Some(listener.local_addr().unwrap().to_string());
        config.service_account_path = folder.path().to_owned();
        config.trusted_peer_cert_file = Some(folder.path().join("api.pem"));
        config.ip_lookup_mode = Lookup::Pods;
        config.wait_for_ready = false;
        config.polling_interval = Duration::from_millis(20);
        let api =
            Api { config, folder, key: KeyPair::generate().unwrap(), tls: Arc::default(), tokens: Arc::default() };
        let tls = api.tls.clone();
        let tokens = api.tokens.clone();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let connection = ServerConnection::new(tls.lock().unwrap().clone().unwrap()).unwrap();
                let mut stream = BufReader::new(StreamOwned::new(connection, socket));
                let mut line = String::new();
                // The connection stays open for further requests.
                while stream.read_line(&mut line).is_ok_and(|length| length > 0) {
                    tokens.fetch_add(line.matches("Bearer hush").count(), SeqCst);
                    if line == "\r\n" {
                        let _ =
                            write!(stream.get_mut(), "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{PODS}", PODS.len());
                    }
                    line.clear();
                }
            }
        });
        api
    }

    fn self_signed(&self, change: impl FnOnce(&mut CertificateParams)) -> Certificate {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        change(&mut params);
        params.self_signed(&self.key).unwrap()
    }

    fn present(&self, certificate: &Certificate) {
        let key = PrivatePkcs8KeyDer::from(self.key.serialize_der());
        #[expect(deprecated, reason = "the other provider, AWS-LC, is much larger and slower to build")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let config = builder.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], key.into());
        *self.tls.lock().unwrap() = Some(Arc::new(config.unwrap()));
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.folder.path().join(file), text).unwrap();
    }

    async fn list(&self) -> Result<usize, String> {
        let nodes = self.config.list_nodes(&"app@10.0.0.1".parse().unwrap()).await;
        nodes.map(|nodes| nodes.len()).map_err(|error| ErrorChain(&error).to_string())
    }

    async fn assert_refused(&self, reason: &str) {
        let error = self.list().await.unwrap_err();
        assert!(error.contains(reason), "{reason:?} in {error}");
        assert_eq!(self.tokens.load(SeqCst), 0, "{reason}");
    }
}

#[tokio::test]
async fn accepts_any_entry_of_the_file_without_a_ca_file() {
    let api = Api::start();
    let plain = api.self_signed(|_| {});
    // `openssl req -x509` makes this kind.
    let authority = api.self_signed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    let with_usages = api.self_signed(|params| {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let file = format!("\u{feff}{}\n# the next one\n{}{}\n", plain.pem(), authority.pem(), with_usages.pem());
    api.write("api.pem", &file.replace('\n', "\r\n"));
    for certificate in [plain, authority, with_usages] {
        api.present(&certificate);
        assert_eq!(api.list().await, Ok(1));
    }
    assert_eq!(api.tokens.load(SeqCst), 3);
}

#[tokio::test]
async fn entry_must_still_be_valid_for_the_server() {
    let api = Api::start();
    for (certificate, reason) in [
        (api.self_signed(|params| params.not_after = date_time_ymd(2001, 1, 1)), "has expired"),
        (api.self_signed(|params| params.not_before = date_time_ymd(3001, 1, 1)), "is not valid yet"),
        (api.self_signed(|params| params.key_usages = vec![KeyUsagePurpose::KeyCertSign]), "digitalSignature"),
        (
            api.self_signed(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]),
            "serverAuth",
        ),
        (CertificateParams::new(["other".to_owned()]).unwrap().self_signed(&api.key).unwrap(), "not valid for name"),
    ] {
        api.write("api.pem", &certificate.pem());
        api.present(&certificate);
        api.assert_refused(reason).await;
    }
}

#[tokio::test]
async fn neither_the_same_key_nor_a_ca_is_enough() {
    let api = Api::start();
    api.write("api.pem", &api.self_signed(|_| {}).pem());
    api.present(&api.self_signed(|params| params.not_after = date_time_ymd(3001, 1, 1)));
    api.assert_refused("is not in kubernetes_trusted_peer_cert_file").await;

    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let authority = params.self_signed(&key).unwrap().pem();
    let issued = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let issued = issued.signed_by(&api.key, &Issuer::new(params, key)).unwrap();
    api.present(&issued);
    api.write("ca.crt", &authority);
    api.write("api.pem", &authority);
    api.assert_refused("is not in kubernetes_trusted_peer_cert_file").await;
    api.write("api.pem", &issued.pem());
    api.assert_refused("no valid signature of its own").await;
}

#[tokio::test]
async fn unusable_file_does_not_yield_to_the_ca_file() {
    let api = Api::start();
    let certificate = api.self_signed(|_| {});
    api.present(&certificate);
    api.write("ca.crt", &certificate.pem());
    api.assert_refused("kubernetes_trusted_peer_cert_file").await;
    api.write("api.pem", "");
    api.assert_refused("no PEM certificate").await;
    for entry in [&api.key.serialize_pem(), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"] {
        api.write("api.pem", &(certificate.pem() + entry));
        api.assert_refused("not a valid certificate").await;
    }
}

#[tokio::test]
async fn each_poll_checks_the_server_and_the_file_again() {
    let api = Api::start();
    let old = api.self_signed(|_| {});
    let new = api.self_signed(|params| params.not_after = date_time_ymd(3001, 1, 1));
    api.write("api.pem", &old.pem());
    api.present(&old);
    let node = FakeNode::new("app@10.0.0.1");
    let topologies = Topologies::from_iter([Topology::new("k8s", api.config.clone())]);
    let cluster = Cluster::builder(&node, topologies).start().await.unwrap();
    let is_failing = || cluster.status().topologies[0].last_error.is_some();
    until("the pod", || node.dialed().contains("app@10.0.0.2")).await;
    // Only a new connection shows this certificate.
    api.present(&new);
    until("the failure", is_failing).await;
    assert_eq!(cluster.status().topologies[0].last_answer.as_ref().unwrap().0.len(), 1);
    api.write("api.pem", &(old.pem() + &new.pem()));
    until("the recovery", || !is_failing()).await;
}
