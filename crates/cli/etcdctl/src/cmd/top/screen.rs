//! The live screen of `top`.

use std::cell::Cell;
use std::collections::VecDeque;

use cmdline::cancellation::Cancellation;
use cmdline::fail::Result;
use cmdline::table::{Names, Table};
use proto::quoratepb::finding::Severity;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Stylize};
use ratatui::text::Line;
use ratatui::widgets::{Block, Borders, Paragraph, RenderDirection, Row, Sparkline, Wrap};
use ratatui::{DefaultTerminal, Frame};
use tokio::sync::mpsc;
use tokio::time::Interval;

use super::sample::Sample;
use crate::print::keys::name;
use crate::print::survey;
use crate::surveyor::Surveyor;

/// The number of samples in the charts, which no terminal exceeds.
const HISTORY_MAX: usize = 512;
const KEYS: &str = "q quit  +/- depth";
const FINDINGS_MAX: usize = 3;
/// From this width on, prefixes and clients are side by side.
const WIDE_COLUMNS: u16 = 120;
/// Below this height, there are no charts.
const CHARTS_LINES_MIN: u16 = 24;

/// What is on the screen.
#[derive(Default)]
struct Screen {
    sample: Option<Sample>,
    /// Reads and writes per second, newest first.
    history: VecDeque<[f64; 2]>,
}

/// Runs until the user quits or a signal arrives, and restores the terminal.
pub async fn run(surveyor: Surveyor, ticks: Interval, depth: u32) -> Result<()> {
    let mut signals = Cancellation::new(None)?;
    let result = match ratatui::try_init() {
        Ok(mut terminal) => signals.or(show(&mut terminal, surveyor, ticks, depth)).await,
        Err(error) => Ok(Err(error.into())),
    };
    // After a hangup there is no terminal to restore.
    let _ = ratatui::try_restore();
    result.map_err(|cancelled| cancelled.failure(""))?
}

async fn show(terminal: &mut DefaultTerminal, mut surveyor: Surveyor, mut ticks: Interval, depth: u32) -> Result<()> {
    let (sender, mut events) = mpsc::channel(16);
    std::thread::spawn(move || while event::read().is_ok_and(|event| sender.blocking_send(event).is_ok()) {});
    let (mut screen, depth) = (Screen::default(), Cell::new(depth));
    loop {
        let mut next = std::pin::pin!(async {
            ticks.tick().await;
            Sample::take(&mut surveyor, depth.get()).await
        });
        // Keys are handled while members are slow to answer.
        let sample = loop {
            terminal.draw(|frame| screen.draw(frame, depth.get()))?;
            let event = tokio::select! {
                sample = &mut next => break sample,
                event = events.recv() => event,
            };
            match event {
                Some(Event::Key(key)) => match key.code {
                    KeyCode::Char('q') | KeyCode::Esc => return Ok(()),
                    KeyCode::Char('c') if key.modifiers == KeyModifiers::CONTROL => return Ok(()),
                    KeyCode::Char('+' | '=') => depth.set(depth.get().saturating_add(1)),
                    KeyCode::Char('-') => depth.set((depth.get() - 1).max(1)),
                    _ => {}
                },
                Some(_) => {}
                None => return Ok(()),
            }
        };
        let rates = sample.members.iter().filter_map(|member| member.rates);
        screen.history.push_front(rates.fold([0.0; 2], |[reads, writes], it| [reads + it.reads, writes + it.writes]));
        screen.history.truncate(HISTORY_MAX);
        screen.sample = Some(sample);
    }
}

impl Screen {
    fn draw(&self, frame: &mut Frame<'_>, depth: u32) {
        let Some(sample) = &self.sample else { return frame.render_widget("Asking the members…", frame.area()) };
        let findings = &sample.diagnosis.findings[..sample.diagnosis.findings.len().min(FINDINGS_MAX)];
        let [head, members, charts, activity, foot] = Layout::vertical([
            Constraint::Length(1 + findings.len() as u16),
            Constraint::Length(2 + sample.members.len() as u16),
            Constraint::Length(if frame.area().height < CHARTS_LINES_MIN { 0 } else { 3 }),
            Constraint::Fill(1),
            Constraint::Length(1),
        ])
        .areas(frame.area());

        let headline = survey::headline(&sample.diagnosis).bold();
        let mut lines = vec![Line::from(headline.fg(color(findings.first().map(|finding| finding.severity()))))];
        lines.extend(findings.iter().map(|it| {
            Line::from(format!("{}: {}", it.severity().as_str_name(), name(it.summary.as_bytes())))
                .fg(color(Some(it.severity())))
        }));
        frame.render_widget(ratatui::text::Text::from(lines), head);
        draw_table(frame, members, "Members", survey::load(&sample.members), Names::First);

        let halves = Layout::horizontal([Constraint::Fill(1); 2]).spacing(2);
        for (at, (title, color)) in [("reads", Color::Cyan), ("writes", Color::Magenta)].into_iter().enumerate() {
            let now = survey::rate(self.history.front().map_or(0.0, |rates| rates[at]));
            let area = halves.split(charts)[at];
            let chart = Sparkline::default()
                .data(self.history.iter().take(area.width.into()).map(|rates| rates[at].ceil() as u64));
            let chart =
                chart.direction(RenderDirection::RightToLeft).style(color).block(section(&format!("{now} {title}/s")));
            frame.render_widget(chart, area);
        }

        if let Some([prefixes, clients, delayed, slow]) = sample.activity() {
            let wanted = |table: &Table| 2 + table.rows.len() as u16;
            let slow_lines = Constraint::Length(wanted(&slow).min(activity.height / 3).max(2));
            let delayed_lines =
                if delayed.rows.is_empty() { 0 } else { wanted(&delayed).min(activity.height / 3).max(3) };
            let [loads, middle, bottom] =
                Layout::vertical([Constraint::Fill(1), Constraint::Length(delayed_lines), slow_lines]).areas(activity);
            let [left, right] = match frame.area().width >= WIDE_COLUMNS {
                true => halves.areas(loads),
                false => {
                    Layout::vertical([Constraint::Fill(1), Constraint::Length(wanted(&clients).min(loads.height / 2))])
                        .areas(loads)
                }
            };
            draw_table(frame, left, &format!("Busiest prefixes of the last 5 s, depth {depth}"), prefixes, Names::Last);
            draw_table(frame, right, "Busiest clients", clients, Names::Last);
            draw_table(frame, middle, "Delayed clients", delayed, Names::Last);
            draw_table(frame, bottom, "Slow requests", slow, Names::Last);
            frame.render_widget(format!("{KEYS}  {}", sample.note()).dim(), foot);
        } else {
            frame.render_widget(
                Paragraph::new(sample.note()).wrap(Wrap { trim: true }).block(section("Activity")),
                activity,
            );
            frame.render_widget(KEYS.dim(), foot);
        }
    }
}

fn color(severity: Option<Severity>) -> Color {
    match severity {
        Some(Severity::Critical) => Color::Red,
        Some(Severity::Warning) => Color::Yellow,
        Some(Severity::Note) | None => Color::Green,
    }
}

fn section(title: &str) -> Block<'static> {
    Block::new().borders(Borders::TOP).border_style(Color::DarkGray).title(format!("{title} ").reset().bold())
}

/// Draws the columns that fit.
fn draw_table(frame: &mut Frame<'_>, area: Rect, title: &str, table: Table, names: Names) {
    let names = if names == Names::First { 0 } else { table.titles.len() - 1 };
    let titles: Vec<String> = table.titles.iter().map(|title| title.to_uppercase()).collect();
    let width = |at: usize| table.rows.iter().chain([&titles]).map(|row| row[at].chars().count()).max().unwrap_or(0);
    let mut free = usize::from(area.width) + 1;
    let fitting = (0..titles.len()).map_while(|at| {
        let width = if at == names && at > 0 { free.checked_sub(1)? } else { width(at) };
        free = free.checked_sub(width + 1)?;
        Some(Constraint::Length(width as u16))
    });
    let widths: Vec<Constraint> = fitting.collect();
    let row = |cells: &[String]| {
        let cell = |(at, text): (usize, &String)| match at == names {
            true => Line::from(text.clone()),
            false => Line::from(text.clone()).right_aligned(),
        };
        Row::new(cells.iter().enumerate().take(widths.len()).map(cell))
    };
    let widget = ratatui::widgets::Table::new(table.rows.iter().map(|cells| row(cells)), &widths);
    frame.render_widget(widget.header(row(&titles).dim()).block(section(title)), area);
}
