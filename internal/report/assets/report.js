"use strict";
// The style places each shape by its times and by --from and --to, so zooming only changes those two.
for (const figure of document.querySelectorAll(".lanes")) {
  const first = +figure.dataset.from, last = +figure.dataset.to;
  const home = ["--from", "--to"].map((name) => +figure.style.getPropertyValue(name));
  const axis = figure.querySelector(".axis");
  let [from, to] = home;

  const show = (a, b) => {
    const length = Math.min(Math.max(b - a, 1e-4), last - first);
    from = Math.min(Math.max(a, first), last - length);
    to = from + length;
    figure.style.setProperty("--from", from);
    figure.style.setProperty("--to", to);
    [...axis.children].forEach((tick, i, all) => {
      tick.textContent = (from + length * i / all.length).toFixed(length < 0.05 ? 6 : 3) + "s";
    });
  };
  const zoom = (factor, at = (from + to) / 2) => show(at - (at - from) * factor, at + (to - at) * factor);
  const move = (part) => show(from + (to - from) * part, to + (to - from) * part);
  const timeAt = (e) => from + (e.clientX - axis.getBoundingClientRect().left) / axis.clientWidth * (to - from);
  const actions = {
    "+": () => zoom(0.5), "-": () => zoom(2), ArrowLeft: () => move(-0.3), ArrowRight: () => move(0.3),
    "0": () => show(first, last), v: () => show(...home),
  };

  figure.querySelector(".toolbar").hidden = false;
  figure.addEventListener("click", (e) => e.target.matches("button") && actions[e.target.value]());
  figure.addEventListener("keydown", (e) => e.ctrlKey || e.metaKey || actions[e.key]?.());
  for (const lane of figure.querySelectorAll(".lane")) {
    lane.addEventListener("pointermove", (e) => e.buttons === 1 && move(-e.movementX / axis.clientWidth));
    lane.addEventListener("dblclick", (e) => zoom(0.4, timeAt(e)));
    // The wheel scrolls the page until the figure is clicked.
    lane.addEventListener("wheel", (e) => {
      if (!figure.matches(":focus-within")) return;
      zoom(e.deltaY > 0 ? 1.25 : 0.8, timeAt(e));
      e.preventDefault();
    }, { passive: false });
  }
}

// Porcupine's page measures its texts and scrolls to the conflict as it loads, so it is loaded only when it is opened.
for (const drawing of document.querySelectorAll(".drawing")) {
  drawing.hidden = false;
  drawing.addEventListener("toggle", () => {
    const frame = document.createElement("iframe");
    frame.title = drawing.textContent;
    frame.sandbox = "allow-scripts";
    frame.srcdoc = drawing.dataset.page;
    drawing.append(frame);
  }, { once: true });
}
