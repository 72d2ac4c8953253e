//! The fields of forms. Each shows the value that was submitted, so that an error loses no input.

use maud::{Markup, html};

use crate::url::Parameters;

pub(crate) struct Field<'a> {
    name: &'a str,
    label: &'a str,
    submitted: Option<&'a str>,
    initial: &'a str,
    hint: &'a str,
    placeholder: &'a str,
    /// The stylesheet shows the field only while an option with this value is selected in its form.
    only_if: Option<&'a str>,
}

impl Parameters {
    pub(crate) fn field<'a>(&'a self, name: &'a str, label: &'a str) -> Field<'a> {
        Field {
            name,
            label,
            submitted: self.get(name),
            initial: "",
            hint: "",
            placeholder: "",
            only_if: None,
        }
    }
}

impl<'a> Field<'a> {
    pub(crate) fn initial(self, initial: &'a str) -> Field<'a> {
        Field { initial, ..self }
    }

    pub(crate) fn hint(self, hint: &'a str) -> Field<'a> {
        Field { hint, ..self }
    }

    pub(crate) fn placeholder(self, placeholder: &'a str) -> Field<'a> {
        Field { placeholder, ..self }
    }

    pub(crate) fn only_if(self, option: &'a str) -> Field<'a> {
        Field { only_if: Some(option), ..self }
    }

    pub(crate) fn input(&self) -> Markup {
        self.around(html! {
            input id=(self.id()) name=(self.name) value=(self.value()) placeholder=(self.placeholder)
                aria-describedby=[self.hint_id()] autocomplete="off" autocapitalize="none" spellcheck="false";
        })
    }

    pub(crate) fn lines(&self, rows: u32) -> Markup {
        self.around(html! {
            // Browsers drop a line break that follows the opening tag.
            textarea id=(self.id()) name=(self.name) rows=(rows) placeholder=(self.placeholder)
                aria-describedby=[self.hint_id()] autocapitalize="none" spellcheck="false" { "\n" (self.value()) }
        })
    }

    /// Each option is a value with its label.
    pub(crate) fn select(&self, options: &[(&str, &str)]) -> Markup {
        self.around(html! {
            select id=(self.id()) name=(self.name) aria-describedby=[self.hint_id()] {
                @for (value, label) in options { option value=(value) selected[*value == self.value()] { (label) } }
            }
        })
    }

    fn value(&self) -> &str {
        self.submitted.unwrap_or(self.initial)
    }

    fn id(&self) -> String {
        format!("field-{}", self.name)
    }

    fn hint_id(&self) -> Option<String> {
        (!self.hint.is_empty()).then(|| format!("hint-{}", self.name))
    }

    fn around(&self, control: Markup) -> Markup {
        html! {
            div.field data-name=(self.name) data-if=[self.only_if] {
                label for=(self.id()) { (self.label) }
                (control)
                @if let Some(id) = self.hint_id() { p.hint id=(id) { (self.hint) } }
            }
        }
    }
}
