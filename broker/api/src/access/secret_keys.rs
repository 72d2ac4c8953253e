//! Derives the secrets of access keys.

use aws_lc_rs::hmac;
use caudal_net::authority::Authority;

/// The length of AWS's secrets, in hexadecimal digits.
const SECRET_DIGITS: usize = 40;

/// The secret is derived, so that no data directory or backup contains it. A change here invalidates all access keys.
pub(crate) fn secret_access_key(cluster_key: &Authority, id: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, cluster_key.secret_line().as_bytes());
    hex::encode(&hmac::sign(&key, format!("caudal access key {id}").as_bytes()).as_ref()[..SECRET_DIGITS / 2])
}
