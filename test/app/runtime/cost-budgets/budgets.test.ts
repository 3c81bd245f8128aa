import { expect, it } from 'vitest'
import { type Cost, findBreaches, readBudget, withBudget } from './budgets.js'

const BUDGET: Cost = { kilobytes: 200, commits: 0, rows: 10 }
const PAGE = `| Call | Round trips |
| A put | 1 |

| Operation | KB allocated | Commits | Rows written |
| --- | --: | --: | --: |
| A put | 200 | 0 | 10 |
| A get | many | 0 | 0 |

| A scan | 1 | 2 | 3 |
`

it.each<[Partial<Cost>, string[]]>([
  [{}, []],
  [{ kilobytes: 209.9 }, []],
  [{ kilobytes: 180.1 }, []],
  [{ kilobytes: 210 }, ['210 kilobytes is 5.0 % over the budget of 200']],
  [{ kilobytes: 180 }, ['180 kilobytes is 10.0 % under the budget of 200']],
  [{ rows: 11 }, ['11 rows is 10.0 % over the budget of 10']],
  [{ commits: 1 }, ['1 commits is Infinity % over the budget of 0']],
])('a cost that differs from its budget by having %j has the breaches %j', (changed, breaches) => {
  expect(findBreaches({ ...BUDGET, ...changed }, BUDGET)).toEqual(breaches)
})

it('reads a budget from its own table', () => {
  expect(readBudget(PAGE, 'A put')).toEqual(BUDGET)
})

it.each([
  ['A get', /is malformed/],
  ['A scan', /has no budget/],
])('refuses the row of "%s", which would otherwise check nothing', (operation, message) => {
  expect(() => readBudget(PAGE, operation)).toThrow(message)
})

it('rewrites one row, with three significant digits', () => {
  const page = withBudget(PAGE, 'A put', { kilobytes: 45.678, commits: 0, rows: 1.0004 })
  expect(page).toBe(PAGE.replace('| 200 | 0 | 10 |', '| 45.7 | 0 | 1 |'))
})
