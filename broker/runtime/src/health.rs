//! Periodic checks that find problems of this broker, and report them or act on them.

pub mod clock_watch;
pub mod deleted_files;
pub mod demotion;
pub mod disk_space;
pub mod rebuild_note;
pub mod remote_health;
pub mod watchdog;
