import Table from 'cli-table3'

const NO_BORDERS = {
  top: '',
  'top-mid': '',
  'top-left': '',
  'top-right': '',
  bottom: '',
  'bottom-mid': '',
  'bottom-left': '',
  'bottom-right': '',
  left: '',
  'left-mid': '',
  mid: '',
  'mid-mid': '',
  right: '',
  'right-mid': '',
  middle: '  ',
}

export type Cell = string | number

/** Columns with headings, without borders, so that awk and grep can process the output. */
export function table(headings: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const made = new Table({
    head: [...headings],
    chars: NO_BORDERS,
    style: { head: [], border: [], 'padding-left': 0, 'padding-right': 0 },
  })
  for (const row of rows) made.push(row.map(String))
  const lines = made.toString().split('\n')
  return `${lines.map((line) => line.trimEnd()).join('\n')}\n`
}

const CELL_WIDTH_MAX = 200

/** Makes text safe for a table cell: control characters are escaped, and long text is truncated. */
export function oneLine(text: string): string {
  const flat = printable(text)
  return flat.length > CELL_WIDTH_MAX ? `${flat.slice(0, CELL_WIDTH_MAX)}…` : flat
}

/** Escapes control characters. */
export function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
