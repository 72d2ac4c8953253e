//! The parts of which pages are built. These functions only turn values into HTML.

pub(crate) mod chart;
pub(crate) mod difference;
pub(crate) mod entrance;
pub(crate) mod form;
pub(crate) mod icons;
pub(crate) mod key;
pub(crate) mod layout;
pub(crate) mod table;
pub(crate) mod text;
pub(crate) mod value;
pub(crate) mod widgets;
