//! Keeps a static binary from loading the host's Name Service Switch (NSS) modules.
//!
//! Even a static glibc loads the modules that `/etc/nsswitch.conf` names. They bring the host's glibc into the process, which
//! crashes if the versions differ. `tests/platforms/test_old_glibc.py` tests this crate.

/// Limits lookups of hosts and users to the services that are built into glibc 2.34 and later. Call it first in `main`.
///
/// The caller must check for the target feature `crt-static`, because `packages/static.sh` sets it only for a binary's own crate.
///
/// # Panics
/// glibc cannot allocate memory.
pub fn use_builtin_services() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "no crate offers this function of <nss.h>")]
    {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }

        // The standard library looks up the user if HOME is not set.
        for (database, services) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
            // SAFETY: both strings are static and end with NUL.
            let result = unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
            assert_eq!(result, 0, "invariant: glibc has the database {database:?}");
        }
    }
}
