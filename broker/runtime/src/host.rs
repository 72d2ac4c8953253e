//! What the operating system provides to this process: memory, descriptors, priorities and devices.

pub mod background;
pub mod block_device;
pub mod executor;
pub mod memory;
pub mod process;
pub mod system_limits;
