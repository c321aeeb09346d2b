// Prepares tables and inline code for the rules in layout.css.
'use strict';

for (const table of document.querySelectorAll('main table')) {
    const labels = Array.from(table.querySelectorAll('th'), heading => heading.textContent);
    let above = [];
    for (const row of table.querySelectorAll('tbody tr')) {
        const cells = Array.from(row.cells);
        cells.forEach((cell, column) => { cell.dataset.label = labels[column]; });
        // Empty cells at the start of a row mean "as above", which a card cannot show.
        for (let column = 0; column < above.length && !cells[column].textContent.trim(); column++) {
            cells[column].dataset.above = above[column].dataset.above ?? above[column].textContent;
        }
        above = cells;
    }
    table.classList.add('labelled');
}

// Browsers break a line after a hyphen, which would split a flag. A word that is wider than a phone must still break.
for (const code of document.querySelectorAll('main :not(pre) > code')) {
    code.replaceChildren(...code.textContent.split(/(\s+)/).map(word => {
        if (!word.includes('-') || word.length > 32) {
            return word;
        }
        const span = document.createElement('span');
        span.className = 'unbroken';
        span.textContent = word;
        return span;
    }));
}
