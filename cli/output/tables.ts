import stringWidth from 'string-width'
import { printable } from './printable.js'

export type Cell = string | number

/** Formats aligned columns with headings and no borders, so that awk and grep can process the output. */
export function table(headings: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const lines = [headings, ...rows].map((row) => row.map((cell) => printable(String(cell))))
  const widths = headings.map((_, at) => lines.reduce((most, line) => Math.max(most, widthOf(line[at] ?? '')), 0))
  const padded = (cell: string, at: number) => cell + ' '.repeat(widths[at]! - widthOf(cell))
  return lines.map((line) => `${line.map(padded).join('  ').trimEnd()}\n`).join('')
}

/** The width of `text` in terminal columns. `stringWidth` is slow, so ASCII text bypasses it. */
function widthOf(text: string): number {
  return /^[ -~]*$/.test(text) ? text.length : stringWidth(text)
}

const CELL_WIDTH_MAX = 200

/** Makes text safe for a table cell: control characters are escaped, and long text is truncated. */
export function oneLine(text: string): string {
  const flat = printable(text)
  return flat.length > CELL_WIDTH_MAX ? `${flat.slice(0, CELL_WIDTH_MAX)}…` : flat
}
