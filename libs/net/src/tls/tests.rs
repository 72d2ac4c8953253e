//! Which certificates a cluster key's hash admits.

use std::time::Duration;

use rustls::NamedGroup;

use super::*;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

fn chain(issued: Result<Issued, KeyError>) -> Vec<CertificateDer<'static>> {
    issued.unwrap().certified().unwrap().cert.clone()
}

fn listener(key: &Authority) -> Vec<CertificateDer<'static>> {
    chain(key.issue_listener(&["broker".to_owned()], 56 * YEAR))
}

fn check(trusted: &Authority, chain: &[CertificateDer<'_>], years: u32) -> Result<(), String> {
    let (name, now) = ("elsewhere".try_into().unwrap(), UnixTime::since_unix_epoch(years * YEAR));
    let verified =
        PinnedVerifier::new(vec![trusted.hash()]).verify_server_cert(&chain[0], &chain[1..], &name, &[], now);
    verified.map(drop).map_err(|error| explain(&std::io::Error::other(error)))
}

#[test]
fn neither_name_nor_date_keeps_a_broker_out() {
    let key = Authority::generate().unwrap();
    for years in [0, 56, 99] {
        assert_eq!(check(&key, &listener(&key), years), Ok(()));
    }
}

#[test]
fn another_key_is_refused_with_both_hashes() {
    let (mine, other) = (Authority::generate().unwrap(), Authority::generate().unwrap());
    let why = check(&mine, &listener(&other), 56).unwrap_err();
    assert!(why.contains(&format!("key {}, and only {}", other.hash(), mine.hash())), "{why}");
}

#[test]
fn a_clients_certificate_is_no_brokers_and_the_reverse() {
    let key = Authority::generate().unwrap();
    let now = UnixTime::since_unix_epoch(56 * YEAR);
    for role in [Role::Operator, Role::User(7)] {
        let chain = chain(key.issue(role));
        assert!(check(&key, &chain, 56).is_err());
        assert_eq!(verify_role(&chain[0], &key, now), Ok(role));
        assert!(verify_role(&chain[0], &Authority::generate().unwrap(), now).is_err());
    }
    assert!(verify_role(&listener(&key)[0], &key, now).is_err());
}

#[test]
fn the_name_of_an_authority_proves_nothing() {
    let key = Authority::generate().unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "Caudal");
    params.distinguished_name.push(rcgen::DnType::CommonName, &key.hash().to_string()[7..]);
    let forged: CertificateDer<'_> = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().into();
    assert_eq!(AuthorityHash::of_issuer(&forged), Some(key.hash()));
    // In the year 1970 it is not valid yet, which must not end the check.
    for years in [0, 56] {
        assert!(check(&key, &[forged.clone(), forged.clone()], years).is_err());
        assert!(check(&key, &[forged.clone(), forged.clone(), key.certificate().clone()], years).is_err());
    }
}

#[test]
fn key_exchange_is_post_quantum_first_and_never_p384() {
    let groups: Vec<NamedGroup> = provider().kx_groups.iter().map(|group| group.name()).collect();
    assert_eq!(groups, [NamedGroup::X25519MLKEM768, NamedGroup::X25519, NamedGroup::secp256r1]);
}
