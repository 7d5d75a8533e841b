// Returns what is wrong with the look of the page: a sideways scroll bar, text outside of its box, and text or symbols with less
// contrast than WCAG 2.2 requires at level AA.
(() => {
  const problems = [];
  const page = document.scrollingElement;
  if (page.scrollWidth > page.clientWidth) problems.push(`the page is ${page.scrollWidth} wide`);

  const parse = (colour) => {
    const [red, green, blue, alpha = 1] = colour.match(/[\d.]+/g).map(Number);
    // A mixed colour has the form color(srgb 0.9 0.9 1).
    const scale = colour.startsWith("color(srgb") ? 255 : 1;
    return { red: red * scale, green: green * scale, blue: blue * scale, alpha };
  };
  const over = (top, bottom) => {
    const mix = (one, other) => one * top.alpha + other * (1 - top.alpha);
    return { red: mix(top.red, bottom.red), green: mix(top.green, bottom.green), blue: mix(top.blue, bottom.blue), alpha: 1 };
  };
  const background = (element) => {
    if (!element) return { red: 255, green: 255, blue: 255, alpha: 1 };
    const own = parse(getComputedStyle(element).backgroundColor);
    return own.alpha === 1 ? own : over(own, background(element.parentElement));
  };
  const luminance = ({ red, green, blue }) => {
    const [r, g, b] = [red, green, blue].map((part) => {
      part /= 255;
      return part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4;
    });
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const contrast = (colour, behind) => {
    const [dark, light] = [luminance(over(parse(colour), behind)), luminance(behind)].sort((one, other) => one - other);
    return (light + 0.05) / (dark + 0.05);
  };
  const check = (element, colour, required, what) => {
    const found = contrast(colour, background(element));
    if (found < required) problems.push(`${what}: contrast ${found.toFixed(2)}`);
  };

  for (const element of document.querySelectorAll("body *")) {
    if (!element.checkVisibility({ visibilityProperty: true }) || element.closest(".quiet, .skip")) continue;
    const style = getComputedStyle(element);
    const size = parseFloat(style.fontSize);
    const isLarge = size >= 24 || (size >= 18.66 && style.fontWeight >= 700);
    const own = [...element.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
    const text = own.map((node) => node.data.trim()).join(" ");
    if (text) check(element, style.color, isLarge ? 3 : 4.5, text);
    if (element.placeholder) check(element, getComputedStyle(element, "::placeholder").color, 4.5, element.placeholder);
    if (element.matches("svg.symbol")) check(element, style.stroke, 3, `symbol in ${element.parentElement.className}`);
    if (text && style.overflowX === "visible" && style.display !== "inline" && element.scrollWidth > element.clientWidth + 1) {
      problems.push(`${text}: wider than its box`);
    }
  }
  return [...new Set(problems)];
})()
