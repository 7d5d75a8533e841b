//! The figures of a run, as a table or as JSON. A figure has the same name in both, and the name includes its unit.

use std::fmt;

use serde_json::{Map, Value, json};

use crate::tally::{Latencies, Tally};

#[derive(Debug, Default)]
pub struct Report {
    /// The figures of each repetition.
    pub rounds: Vec<Figures>,
    /// The figures of the whole run.
    pub summary: Figures,
    pub tables: Vec<Table>,
}

/// Figures in the order in which they are printed.
#[derive(Clone, Debug, Default)]
pub struct Figures(Vec<Figure>);

#[derive(Clone, Debug)]
struct Figure {
    name: String,
    value: f64,
    /// Whether it counts something that was lost or refused. Such a figure is left out if it is 0.
    is_loss: bool,
}

/// The same figures for several things, such as processes.
#[derive(Debug)]
pub struct Table {
    pub title: &'static str,
    pub rows: Vec<(String, Figures)>,
}

impl Report {
    /// Returns the sum of all losses, of all rounds.
    pub fn lost(&self) -> u64 {
        self.rounds.iter().chain([&self.summary]).map(Figures::lost).sum()
    }

    pub fn to_json(&self) -> Value {
        let medians = self.spreads().map(|(name, [_, median, _])| (name.to_owned(), number(median)));
        let mut figures: Map<_, _> = medians.collect();
        figures.extend(self.summary.to_json());
        let mut losses = Figures::default();
        let all = self.rounds.iter().chain([&self.summary]).flat_map(|figures| &figures.0);
        all.filter(|figure| figure.is_loss).for_each(|loss| losses.add_loss(&loss.name, loss.value as u64));
        // A median would hide the losses of a single round.
        figures.retain(|name, _| losses.get(name).is_none());
        let mut report = json!({
            "figures": figures,
            "losses": losses.to_json(),
            "lost_or_refused": self.lost(),
            "rounds": self.rounds.iter().map(Figures::to_json).collect::<Vec<_>>(),
        });
        for Table { title, rows } in &self.tables {
            report[title] = rows.iter().map(|(name, figures)| (name.as_str(), figures.to_json())).collect();
        }
        report
    }

    /// Returns the minimum, the median and the maximum of each figure. A count that a round lacks is 0 there; a round without
    /// operations has no latency and no cost for each.
    fn spreads(&self) -> impl Iterator<Item = (&str, [f64; 3])> {
        names(self.rounds.iter()).into_iter().map(|name| {
            let missing = (!name.ends_with("_ms") && !name.contains("cpu_s_per_")).then_some(0.0);
            let mut values: Vec<_> =
                self.rounds.iter().filter_map(|round| round.get(name).or(missing)).collect();
            values.sort_by(f64::total_cmp);
            let last = values.len() - 1;
            (name, [values[0], values[last / 2].midpoint(values[last.div_ceil(2)]), values[last]])
        })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns: &[&str] = if self.rounds.len() > 1 { &["min", "median", "max"] } else { &["value"] };
        let mut lines = vec![line("figure", columns.iter().map(ToString::to_string))];
        lines.extend(
            self.spreads().map(|(name, spread)| line(name, spread[..columns.len()].iter().map(text))),
        );
        lines.extend(self.summary.0.iter().map(|figure| line(&figure.name, [text(&figure.value)])));
        lines.push(line("lost_or_refused", [self.lost().to_string()]));
        write_aligned(formatter, &lines)?;
        for Table { title, rows } in &self.tables {
            let columns = names(rows.iter().map(|(_, figures)| figures));
            let mut lines = vec![line(title, columns.iter().map(ToString::to_string))];
            for (name, figures) in rows {
                let cell = |column: &&str| figures.get(column).as_ref().map_or("-".to_owned(), text);
                lines.push(line(name, columns.iter().map(cell)));
            }
            writeln!(formatter)?;
            write_aligned(formatter, &lines)?;
        }
        Ok(())
    }
}

impl Figures {
    pub fn add(&mut self, name: impl Into<String>, value: f64) {
        self.0.push(Figure { name: name.into(), value, is_loss: false });
    }

    pub fn add_latencies(&mut self, name: &str, latencies: &Latencies) {
        for (quantile, share) in [("p50", 0.5), ("p99", 0.99), ("max", 1.0)] {
            if let Some(latency) = latencies.quantile(share) {
                self.add(format!("{name}_{quantile}_ms"), latency.as_secs_f64() * 1000.0);
            }
        }
    }

    /// Adds to the count of a loss.
    pub fn add_loss(&mut self, name: &str, count: u64) {
        match self.0.iter_mut().find(|figure| figure.name == name) {
            Some(figure) => figure.value += count as f64,
            None if count > 0 => {
                self.0.push(Figure { name: name.into(), value: count as f64, is_loss: true })
            }
            None => {}
        }
    }

    pub fn add_losses(&mut self, prefix: &str, tally: &Tally) {
        tally.losses().iter().for_each(|(name, count)| self.add_loss(&format!("{prefix}{name}"), *count));
    }

    pub fn append(&mut self, prefix: &str, other: Figures) {
        self.0.extend(
            other.0.into_iter().map(|figure| Figure { name: format!("{prefix}{}", figure.name), ..figure }),
        );
    }

    pub fn get(&self, name: &str) -> Option<f64> {
        self.0.iter().find(|figure| figure.name == name).map(|figure| figure.value)
    }

    pub fn lost(&self) -> u64 {
        self.0.iter().filter(|figure| figure.is_loss).map(|figure| figure.value as u64).sum()
    }

    fn to_json(&self) -> Map<String, Value> {
        self.0.iter().map(|figure| (figure.name.clone(), number(figure.value))).collect()
    }
}

/// Returns the names of all figures, in the order of their first appearance.
fn names<'a>(all: impl Iterator<Item = &'a Figures>) -> Vec<&'a str> {
    let mut names = Vec::new();
    for figure in all.flat_map(|figures| &figures.0) {
        if !names.contains(&figure.name.as_str()) {
            names.push(figure.name.as_str());
        }
    }
    names
}

/// Returns a value with four significant digits, but with all digits before the point.
fn text(value: &f64) -> String {
    let decimals = (3.0 - value.abs().log10().floor()).clamp(0.0, 9.0) as usize;
    let rounded: f64 = format!("{value:.decimals$}").parse().unwrap_or(*value);
    rounded.to_string()
}

fn number(value: f64) -> Value {
    text(&value).parse().unwrap_or(Value::Null)
}

fn line(name: &str, cells: impl IntoIterator<Item = String>) -> Vec<String> {
    [name.to_owned()].into_iter().chain(cells).collect()
}

/// Writes the first column flush left, and the others flush right.
fn write_aligned(formatter: &mut fmt::Formatter<'_>, lines: &[Vec<String>]) -> fmt::Result {
    let width = |column| lines.iter().filter_map(|line| line.get(column)).map(String::len).max().unwrap_or(0);
    for line in lines {
        write!(formatter, "{:<1$}", line[0], width(0))?;
        for (column, cell) in line.iter().enumerate().skip(1) {
            write!(formatter, "  {cell:>0$}", width(column))?;
        }
        writeln!(formatter)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_shows_the_loss_of_a_single_round() {
        let table = three_rounds().to_string();

        let expected = "\
figure                 min  median    max
publish_per_s        0.125   20.33  12346
refused_publish_503      0       0      7
lost_or_refused          7
";
        assert_eq!(table, expected);
    }

    #[test]
    fn json_has_the_medians_of_figures_but_the_sums_of_losses() {
        let report = three_rounds().to_json();

        assert_eq!(report["figures"], json!({ "publish_per_s": 20.33 }));
        assert_eq!(report["losses"], json!({ "refused_publish_503": 7 }));
        assert_eq!(report["lost_or_refused"], 7);
    }

    fn three_rounds() -> Report {
        let round = |(rate, refused)| {
            let mut figures = Figures::default();
            figures.add("publish_per_s", rate);
            figures.add_loss("refused_publish_503", refused);
            figures
        };
        Report { rounds: [(12_345.6, 0), (0.125, 7), (20.3333, 0)].map(round).into(), ..Report::default() }
    }
}
