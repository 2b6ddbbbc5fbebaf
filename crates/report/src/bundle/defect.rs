//! What is known about a defect of Kafka: its page in `docs/findings/`, and its standalone test.

use std::path::Path;

use include_dir::{Dir, File, include_dir};

static PAGES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/findings");
static TESTS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/junit");
const POM: &str = include_str!("../../junit-pom.xml");
const TEST_SUFFIX: &str = "Test.java";

/// The known issue that matches a bundle's finding.
pub struct Defect {
    pub title: Option<String>,
    /// A URL, or the path of a page in this repository.
    pub link: String,
}

/// The page of a finding.
pub(crate) struct Page {
    name: &'static str,
    text: &'static str,
}

impl Page {
    pub(crate) fn of(defect: &Defect) -> Option<Self> {
        let file = PAGES.get_file(defect.link.strip_prefix("docs/findings/")?)?;
        Some(Self { name: file.path().file_stem()?.to_str()?, text: file.contents_utf8()? })
    }

    pub(crate) fn title(&self) -> &'static str {
        self.text.lines().next().unwrap_or_default().trim_start_matches("# ")
    }

    /// Returns the Markdown between the title and the first heading.
    pub(crate) fn introduction(&self) -> String {
        let text = self.text.split("\n## ").next().and_then(|it| it.split_once('\n'));
        without_relative_links(text.unwrap_or_default().1.trim())
    }

    /// Returns the Markdown under `heading`.
    pub(crate) fn section(&self, heading: &str) -> String {
        let mut sections = self.text.split("\n## ").filter_map(|it| it.split_once('\n'));
        let text = sections.find(|(name, _)| *name == heading).unwrap_or_default().1;
        without_relative_links(text.trim())
    }

    /// Returns the class of the standalone test, if there is one.
    pub(super) fn test_class(&self) -> Option<&'static str> {
        let file = format!("{}{TEST_SUFFIX}", self.name.replace('-', ""));
        let own = TESTS.files().find(|it| it.path().as_os_str().eq_ignore_ascii_case(&file))?;
        own.path().file_stem()?.to_str()
    }

    /// Returns a Maven project with only this finding's test, as (relative path, contents).
    pub(super) fn test_project(&self) -> Vec<(String, String)> {
        let Some(class) = self.test_class() else { return Vec::new() };
        let is_needed = |file: &&File<'_>| {
            !file.path().to_string_lossy().ends_with(TEST_SUFFIX)
                || file.path().file_stem().is_some_and(|it| it == class)
        };
        let sources = TESTS.files().filter(is_needed).map(|file| {
            let path = Path::new("test/src/test/java/findings").join(file.path());
            (path.display().to_string(), String::from_utf8_lossy(file.contents()).into_owned())
        });
        sources.chain([("test/pom.xml".to_owned(), POM.to_owned())]).collect()
    }
}

/// Keeps only the text of the links into this repository, which the reader may not have.
fn without_relative_links(mut markdown: &str) -> String {
    let mut text = String::new();
    while let Some((before, after)) = markdown.split_once("](")
        && let Some((start, label)) = before.rsplit_once('[')
        && let Some((target, rest)) = after.split_once(')')
    {
        if target.starts_with("https://") {
            text.extend([before, "](", target, ")"]);
        } else {
            text.extend([start, label]);
        }
        markdown = rest;
    }
    text + markdown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_has_the_sections_of_a_bundle_and_the_test_that_it_names() {
        for file in PAGES.files() {
            let link = format!("docs/findings/{}", file.path().display());
            let page = Page::of(&Defect { title: None, link }).unwrap();
            let sections = ["Cause", "Preconditions", "Upstream"].map(|it| page.section(it));
            for text in sections.into_iter().chain([page.introduction()]) {
                assert!(!text.is_empty() && !text.contains(".md)"), "{}: {text}", page.name);
            }
            let named =
                page.text.split("-Dtest=").nth(1).and_then(|it| it.split_whitespace().next());
            assert_eq!(page.test_class(), named, "{}", page.name);
        }
    }

    #[test]
    fn only_links_to_other_sites_are_kept() {
        let text = without_relative_links("[0, 1] in [a](../b.md#c), [d](https://e) (f)");
        assert_eq!(text, "[0, 1] in a, [d](https://e) (f)");
    }
}
