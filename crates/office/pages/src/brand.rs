//! The provider's name, logo and colour on the web pages.
//!
//! The brand is a value of the request's task, as the base path is, because pages of refusals have no access to the request.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use api::config::{ApiStartError, BrandConfig};
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use sha2::{Digest, Sha256};

const DEFAULT_NAME: &str = "Vedette";
const MAX_NAME_CHARACTERS: usize = 40;
const MAX_LOGO_BYTES: u64 = 256 * 1024;
/// WCAG 2.2, criterion 1.4.3.
const MIN_CONTRAST: f64 = 4.5;
/// No background of a link in `pages.css` is darker than this in the light scheme, or lighter than the next in the dark scheme.
const LIGHT_BACKGROUND: Colour = Colour([0xe6; 3]);
const DARK_BACKGROUND: Colour = Colour([0x33; 3]);
/// The hues, in degrees, that no status, notice or warning of `pages.css` has: from blue to violet.
const FREE_HUES: std::ops::Range<f64> = 190.0..300.0;
/// A colour whose channels differ by less looks grey.
const MIN_CHROMA: f64 = 32.0;
const SLATE: Colour = Colour([0x33, 0x41, 0x55]);

tokio::task_local! {
    static CURRENT: Arc<Brand>;
}

pub struct Brand {
    pub name: String,
    pub logo: Option<Asset>,
    /// The style sheet with the colour.
    pub style: Option<Asset>,
}

/// A file that the pages load. Its name contains a hash of the content, so browsers keep it.
pub struct Asset {
    pub name: String,
    pub extension: &'static str,
    pub media_type: &'static str,
    pub content: Bytes,
}

/// Red, green and blue in sRGB.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Colour([u8; 3]);

#[derive(Debug, thiserror::Error)]
pub enum BadBrand {
    #[error(
        "`http.brand.name`: {0:?} does not fit the header: write one line of up to {MAX_NAME_CHARACTERS} characters"
    )]
    Name(String),
    #[error("`http.brand.colour`: {0:?} is no colour: write it like \"#1d5fbf\", with the quotes")]
    Colour(String),
    #[error("`http.brand.logo`: cannot read {0:?}: {1}")]
    UnreadableLogo(PathBuf, io::Error),
    #[error(
        "`http.brand.logo`: {0:?} has more than {MAX_LOGO_BYTES} bytes: scale it to a height of 96 pixels"
    )]
    LargeLogo(PathBuf),
    #[error(
        "`http.brand.logo`: {0:?} is no PNG, JPEG or WebP picture (SVG could carry a script): export it as PNG"
    )]
    LogoFormat(PathBuf),
}

/// Handles a request with this brand.
pub async fn scope(State(brand): State<Arc<Brand>>, request: Request, next: Next) -> Response {
    CURRENT.scope(brand, next.run(request)).await
}

impl From<BadBrand> for ApiStartError {
    fn from(bad: BadBrand) -> ApiStartError {
        ApiStartError::BadBrand(bad.to_string())
    }
}

impl Brand {
    /// Calls a function with this brand as the current brand.
    pub fn within<T>(self: Arc<Self>, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, work)
    }

    /// Checks the settings, and reads the logo. An empty setting counts as absent.
    pub fn load(config: &BrandConfig) -> Result<Arc<Brand>, BadBrand> {
        let name =
            config.name.as_deref().map(str::trim).filter(|name| !name.is_empty()).unwrap_or(DEFAULT_NAME);
        if name.chars().count() > MAX_NAME_CHARACTERS || name.contains(char::is_control) {
            return Err(BadBrand::Name(name.to_owned()));
        }
        let logo = config.logo.as_deref().filter(|path| !path.as_os_str().is_empty());
        let colour = config.colour.as_deref().map(str::trim).filter(|colour| !colour.is_empty());
        Ok(Arc::new(Brand {
            name: name.to_owned(),
            logo: logo.map(read_logo).transpose()?,
            style: colour.map(style).transpose()?,
        }))
    }

    /// Returns the brand of the request that this task handles.
    pub fn current() -> Arc<Brand> {
        let plain = |_| Arc::new(Brand { name: DEFAULT_NAME.to_owned(), logo: None, style: None });
        CURRENT.try_with(Arc::clone).unwrap_or_else(plain)
    }
}

impl Asset {
    pub fn new(extension: &'static str, media_type: &'static str, content: impl Into<Bytes>) -> Asset {
        let content: Bytes = content.into();
        let hash = sip::hex(&Sha256::digest(&content)[..8]);
        Asset { name: format!("{hash}.{extension}"), extension, media_type, content }
    }
}

/// Reads a picture of pixels. Its content decides the media type, and `nosniff` holds browsers to that type.
fn read_logo(path: &Path) -> Result<Asset, BadBrand> {
    let mut content = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_LOGO_BYTES + 1).read_to_end(&mut content));
    let length = read.map_err(|error| BadBrand::UnreadableLogo(path.to_owned(), error))?;
    if length as u64 > MAX_LOGO_BYTES {
        return Err(BadBrand::LargeLogo(path.to_owned()));
    }
    let media_type = match content[..] {
        [0x89, b'P', b'N', b'G', ..] => "image/png",
        [0xff, 0xd8, 0xff, ..] => "image/jpeg",
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => "image/webp",
        _ => return Err(BadBrand::LogoFormat(path.to_owned())),
    };
    Ok(Asset::new("logo", media_type, content))
}

fn style(text: &str) -> Result<Asset, BadBrand> {
    let colour = Colour::parse(text).ok_or_else(|| BadBrand::Colour(text.to_owned()))?;
    // A red button would look like a warning, and a green link like a free colleague.
    let accent = if colour.hue().is_none_or(|hue| FREE_HUES.contains(&hue)) { colour } else { SLATE };
    let on_light = accent.readable_on(LIGHT_BACKGROUND);
    let on_dark = accent.readable_on(DARK_BACKGROUND);
    let sheet = format!(
        ":root {{ --brand: {colour}; --accent: {on_light}; }}\n\
         @media (prefers-color-scheme: dark) {{ :root {{ --accent: {on_dark}; }} }}\n"
    );
    Ok(Asset::new("brand", "text/css; charset=utf-8", sheet))
}

impl Colour {
    /// Reads three or six hexadecimal digits, with or without `#`.
    fn parse(text: &str) -> Option<Colour> {
        let digits = text.trim_prefix('#').chars();
        let digits: Vec<u8> =
            digits.map(|digit| u8::try_from(digit.to_digit(16)?).ok()).collect::<Option<_>>()?;
        match digits.len() {
            3 => Some(Colour([0, 1, 2].map(|at: usize| digits[at] * 17))),
            6 => Some(Colour([0, 2, 4].map(|at: usize| digits[at] * 16 + digits[at + 1]))),
            _ => None,
        }
    }

    /// Returns the angle on the colour wheel, from 0 to 360; `None` for a grey.
    fn hue(self) -> Option<f64> {
        let [red, green, blue] = self.0.map(f64::from);
        let along = red - f64::midpoint(green, blue);
        let across = (green - blue) * 3.0_f64.sqrt() / 2.0;
        (along.hypot(across) >= MIN_CHROMA).then(|| across.atan2(along).to_degrees().rem_euclid(360.0))
    }

    /// Mixes in as little black or white as text on this background needs.
    fn readable_on(self, background: Colour) -> Colour {
        let extreme = if background.luminance() > 0.5 { u8::MIN } else { u8::MAX };
        let mixed =
            |percent: u16| {
                Colour(self.0.map(|own| {
                    ((u16::from(own) * (100 - percent) + u16::from(extreme) * percent) / 100) as u8
                }))
            };
        let readable = (0..100).map(mixed).find(|colour| colour.contrast(background) >= MIN_CONTRAST);
        readable.unwrap_or(Colour([extreme; 3]))
    }

    /// Returns the contrast ratio of WCAG, from 1 to 21.
    fn contrast(self, other: Colour) -> f64 {
        let ratio = (self.luminance() + 0.05) / (other.luminance() + 0.05);
        ratio.max(ratio.recip())
    }

    fn luminance(self) -> f64 {
        let [red, green, blue] = self.0.map(|channel| {
            let share = f64::from(channel) / 255.0;
            if share <= 0.04045 { share / 12.92 } else { ((share + 0.055) / 1.055).powf(2.4) }
        });
        0.2126 * red + 0.7152 * green + 0.0722 * blue
    }
}

impl fmt::Display for Colour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", sip::hex(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_colour_becomes_readable_and_a_readable_colour_stays() {
        for text in ["#ff0", "#FFFFFF", "000", "#e20074", "#777777"] {
            for background in [LIGHT_BACKGROUND, DARK_BACKGROUND] {
                let readable = Colour::parse(text).unwrap().readable_on(background);

                assert!(readable.contrast(background) >= MIN_CONTRAST, "{text}");
            }
        }
        assert_eq!(Colour::parse("#1D4ED8").unwrap().readable_on(LIGHT_BACKGROUND).to_string(), "#1d4ed8");
        assert!((Colour([0x76; 3]).contrast(Colour([0xff; 3])) - 4.54).abs() < 0.01);
    }

    #[test]
    fn links_and_buttons_never_get_the_colour_of_a_status_or_a_warning() {
        let has_accent = |brand: &str, accent: &str| {
            String::from_utf8_lossy(&style(brand).unwrap().content).contains(&format!("--accent: {accent}"))
        };

        for brand in ["#e60000", "#e20074", "#ff7900", "#ffcc00", "#187a3a", "#0e8f8f"] {
            assert!(has_accent(brand, &SLATE.to_string()), "{brand}");
        }
        for brand in ["#1d4ed8", "#5b21b6", "#222222"] {
            assert!(has_accent(brand, brand), "{brand}");
        }
    }

    #[test]
    fn a_colour_has_only_digits_and_a_name_fits_the_header() {
        for colour in ["teal", "#12345", "#fff; }", "#äää"] {
            let config = BrandConfig { colour: Some(colour.into()), ..BrandConfig::default() };

            assert!(matches!(Brand::load(&config), Err(BadBrand::Colour(_))), "{colour}");
        }
        let config =
            BrandConfig { name: Some("a".repeat(MAX_NAME_CHARACTERS + 1)), ..BrandConfig::default() };
        assert!(matches!(Brand::load(&config), Err(BadBrand::Name(_))));
    }

    #[test]
    fn a_logo_is_a_small_picture_of_pixels_whatever_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("logo.png");
        let read = |content: &[u8]| {
            std::fs::write(&path, content).unwrap();
            read_logo(&path).map(|logo| logo.media_type)
        };

        assert!(matches!(read_logo(&path), Err(BadBrand::UnreadableLogo(..))));
        assert!(matches!(read(b"\xff\xd8\xff\xe0"), Ok("image/jpeg")));
        assert!(matches!(read(b"<svg onload='alert(1)'/>"), Err(BadBrand::LogoFormat(_))));
        assert!(matches!(read(&b"\x89PNG".repeat(70_000)), Err(BadBrand::LargeLogo(_))));
    }
}
