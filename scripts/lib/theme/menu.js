// SPDX-License-Identifier: PostgreSQL
//
// Lets the keyboard open the menu and its sections. Debian 12's theme opens them with labels, which Tab skips.

document.getElementById("open-menu")?.addEventListener("click", () => document.getElementById("__drawer")?.click());

for (const label of document.querySelectorAll("label")) {
    if (!label.matches(".md-nav__link:not([tabindex])")) {
        continue;
    }
    label.tabIndex = 0;
    label.setAttribute("role", "button");
    label.addEventListener("keydown", (event) => {
        if (event.key === "Enter" || event.key === " ") {
            event.preventDefault();
            label.click();
        }
    });
}
