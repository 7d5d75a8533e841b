use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, SanType, SigningKey};

use super::*;

#[test]
fn a_certificate_in_the_file_is_trusted_whatever_it_names_until_it_expires() {
    let (own, _) = self_signed("freepbx", 2_100);
    let (old, _) = self_signed("freepbx", 2_001);

    assert_eq!(cause(&own, &own, "192.0.2.1"), "");
    assert_eq!(cause(&old, &old, "192.0.2.1"), "expired");
    assert_eq!(cause(&own, &self_signed("freepbx", 2_100).0, "freepbx"), "issuer");
}

#[test]
fn a_certificate_of_version_1_needs_the_signature_of_the_ca_and_the_name() {
    let ((ca, key), (_, other_key)) = (self_signed("CA", 2_100), self_signed("CA", 2_100));

    assert_eq!(cause(&ca, &version_1(&ca, &key, "pbx.test"), "PBX.test"), "");
    assert_eq!(cause(&ca, &version_1(&ca, &key, "192.0.2.1"), "192.0.2.1"), "");
    assert_eq!(cause(&ca, &version_1(&ca, &key, "pbx.test"), "other.test"), "name");
    assert_eq!(cause(&ca, &version_1(&ca, &other_key, "pbx.test"), "pbx.test"), "issuer");
}

#[test]
fn the_common_name_counts_only_without_other_names_and_a_wildcard_never() {
    let (ca, key) = self_signed("CA", 2_100);
    let issuer = rcgen::Issuer::new(parameters("CA"), key);
    let with = |names: Vec<SanType>| {
        let mut parameters = parameters("pbx.test");
        parameters.subject_alt_names = names;
        cause(&ca, parameters.signed_by(&KeyPair::generate().unwrap(), &issuer).unwrap().der(), "pbx.test")
    };

    assert_eq!(with(vec![]), "");
    assert_eq!(with(vec![SanType::URI("sip:pbx.test".try_into().unwrap())]), "");
    assert_eq!(with(vec![SanType::URI("sip:alice@pbx.test".try_into().unwrap())]), "name");
    assert_eq!(with(vec![SanType::DnsName("*.test".try_into().unwrap())]), "name");
}

#[test]
fn a_certificate_that_is_cut_anywhere_is_refused() {
    let (own, _) = self_signed("pbx.test", 2_100);

    assert!((0..own.len()).all(|length| parse(&own[..length]).is_err()));
}

#[test]
fn a_certificate_with_any_signed_bit_changed_is_refused() {
    let (ca, key) = self_signed("CA", 2_100);
    let genuine = version_1(&ca, &key, "pbx.test");
    let signed = parse(&genuine).unwrap().tbs_certificate.as_ref().to_vec();
    let start = genuine.windows(signed.len()).position(|bytes| bytes == signed).unwrap();

    assert_eq!(cause(&ca, &genuine, "pbx.test"), "");
    for bit in 0..signed.len() * 8 {
        let mut changed = genuine.to_vec();
        changed[start + bit / 8] ^= 1 << (bit % 8);

        assert_ne!(cause(&ca, &changed.into(), "pbx.test"), "", "bit {bit}");
    }
}

#[test]
fn the_common_name_does_not_count_in_place_of_malformed_names() {
    let mut parameters = parameters("pbx.test");
    let subject_alt_name = rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 17], vec![0xff]);
    parameters.custom_extensions.push(subject_alt_name);
    let shown = parameters.self_signed(&KeyPair::generate().unwrap()).unwrap();

    assert_eq!(names(&parse(shown.der()).unwrap()), Err(CertificateError::BadEncoding));
}

#[test]
fn a_client_is_a_peer_by_the_rule_for_servers_but_always_needs_the_name() {
    let (own, key) = self_signed("peer.test", 2_100);
    let verifier = trusting(&own);
    let is_peer = |shown: &CertificateDer<'static>, host: &str| {
        verifier.verify_client(std::slice::from_ref(shown), &host.try_into().unwrap(), UnixTime::now()).ok()
    };

    assert_eq!(is_peer(&own, "peer.test"), Some(true));
    assert_eq!(is_peer(&own, "other.test"), Some(false));
    assert_eq!(is_peer(&self_signed("peer.test", 2_100).0, "peer.test"), None);
    assert_eq!(
        is_peer(&version_1(&own, &key, "peer.test"), "peer.test"),
        Some(false),
        "its key is not proved"
    );
}

#[test]
fn a_certificate_for_clients_only_needs_a_ca_that_the_operator_has_named() {
    let (ca, key) = self_signed("CA", 2_100);
    let issuer = rcgen::Issuer::new(parameters("CA"), key);
    let mut client = parameters("peer.test");
    client.extended_key_usages.push(rcgen::ExtendedKeyUsagePurpose::ClientAuth);
    let chain = [client.signed_by(&KeyPair::generate().unwrap(), &issuer).unwrap().der().clone()];
    let host = "peer.test".try_into().unwrap();
    let of_system = PbxVerifier { named: Vec::new(), ..trusting(&ca) };

    assert_eq!(trusting(&ca).verify_client(&chain, &host, UnixTime::now()), Ok(true));
    assert!(of_system.verify_client(&chain, &host, UnixTime::now()).is_err());
}

/// Returns the cause for which `shown` is refused if the file has `named`; empty if it is trusted.
fn cause(named: &CertificateDer<'static>, shown: &CertificateDer<'_>, host: &str) -> &'static str {
    let verifier = trusting(named);
    let verified = verifier.verify_server_cert(shown, &[], &host.try_into().unwrap(), &[], UnixTime::now());
    verified.err().map_or("", |error| Reason::of_tls(&error).cause)
}

fn trusting(named: &CertificateDer<'static>) -> PbxVerifier {
    let mut roots = RootCertStore::empty();
    roots.add(named.clone()).unwrap();
    PbxVerifier::new(Arc::new(roots), vec![named.clone()])
}

fn parameters(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters
}

fn self_signed(name: &str, until: i32) -> (CertificateDer<'static>, KeyPair) {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut parameters = parameters(name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.not_after = rcgen::date_time_ymd(until, 1, 1);
    (parameters.self_signed(&key).unwrap().der().clone(), key)
}

/// Writes a certificate without version and extensions, as `openssl x509 -req` does.
fn version_1(ca: &[u8], key: &KeyPair, name: &str) -> CertificateDer<'static> {
    const INTEGER: u8 = 0x02;
    const BIT_STRING: u8 = 0x03;
    const SEQUENCE: u8 = 0x30;
    let tagged = |tag: u8, value: &[u8]| match u16::try_from(value.len()).unwrap().to_be_bytes() {
        [0, length @ ..=0x7f] => [&[tag, length], value].concat(),
        [0, length] => [&[tag, 0x81, length], value].concat(),
        [high, low] => [&[tag, 0x82, high, low], value].concat(),
    };
    let (model, _) = self_signed(name, 2_100);
    let model = parse(&model).unwrap();
    let ca = parse(ca).unwrap();
    let algorithm = tagged(SEQUENCE, &rustls::pki_types::alg_id::ECDSA_SHA256);
    let validity =
        tagged(SEQUENCE, &[tagged(0x17, b"200101000000Z"), tagged(0x18, b"21000101000000Z")].concat());
    let fields = [
        tagged(INTEGER, &[1]),
        algorithm.clone(),
        ca.subject.as_raw().to_vec(),
        validity,
        model.subject.as_raw().to_vec(),
        model.subject_pki.raw.to_vec(),
    ];
    let signed = tagged(SEQUENCE, &fields.concat());
    let signature = tagged(BIT_STRING, &[vec![0], key.sign(&signed).unwrap()].concat());
    tagged(SEQUENCE, &[signed, algorithm, signature].concat()).into()
}
