/** The cost budgets are a table in README.md. This reads and writes its rows, and compares costs with them. */

/** The average cost of one operation. */
export interface Cost {
  /** What the whole simulated cluster allocates on the JavaScript heap. */
  readonly kilobytes: number
  /** Commits to the logs of entities, runs and limiters. */
  readonly commits: number
  /** Rows that clients and hosts put or delete. */
  readonly rows: number
}

const COLUMNS = ['kilobytes', 'commits', 'rows'] as const
const HEADER = '| Operation | KB allocated | Commits | Rows written |'
const OVER_PERCENT = 5
/** A budget that is far above the cost would hide the next rise. */
const UNDER_PERCENT = 10

/** Returns the budget of an operation, from the text of the page. */
export function readBudget(page: string, operation: string): Cost {
  const lines = page.split('\n')
  const cells = lines[indexOfRow(lines, operation)]!.split('|').slice(2, -1).map(Number)
  if (cells.length !== COLUMNS.length || cells.some(Number.isNaN))
    throw new Error(`the budget of "${operation}" is malformed; give it a number in each column of ${HEADER}`)
  const [kilobytes, commits, rows] = cells as [number, number, number]
  return { kilobytes, commits, rows }
}

/** Returns the text of the page, with a new budget for an operation. */
export function withBudget(page: string, operation: string, cost: Cost): string {
  const lines = page.split('\n')
  lines[indexOfRow(lines, operation)] =
    `| ${operation} | ${COLUMNS.map((column) => rounded(cost[column])).join(' | ')} |`
  return lines.join('\n')
}

/** Describes each figure of a cost that is too far from its budget. */
export function findBreaches(cost: Cost, budget: Cost): string[] {
  return COLUMNS.flatMap((column) => {
    if (cost[column] === budget[column]) return []
    const percent = (100 * (cost[column] - budget[column])) / budget[column]
    const figure = `${rounded(cost[column])} ${column}`
    if (percent >= OVER_PERCENT) return [`${figure} is ${percent.toFixed(1)} % over the budget of ${budget[column]}`]
    if (-percent >= UNDER_PERCENT)
      return [`${figure} is ${(-percent).toFixed(1)} % under the budget of ${budget[column]}`]
    return []
  })
}

/** Other tables of the page have rows with the same names. */
function indexOfRow(lines: readonly string[], operation: string): number {
  const start = lines.indexOf(HEADER)
  const end = lines.indexOf('', start)
  const index = lines.findIndex((line, at) => at > start && at < end && line.startsWith(`| ${operation} |`))
  if (start === -1 || index === -1) throw new Error(`"${operation}" has no budget; add its row to the table ${HEADER}`)
  return index
}

function rounded(figure: number): number {
  return Number(figure.toPrecision(3))
}
