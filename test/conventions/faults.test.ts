import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root } from './project.js'

/** Table rows: those in the first sections begin with a number, those for problems of users don't. */
const rows = readFileSync(join(root, 'test/known-failures.md'), 'utf8')
  .split('\n')
  .filter((line) => /^\| [^|]/.test(line) && !line.includes('| what happened |'))
  .map((line) => {
    const cells = line.split('|').map((cell) => cell.trim())
    return { fault: cells[1]!.slice(0, 60), scenario: cells.at(-2)! }
  })

/** Pairs of a file and the title of a test in it. */
function testsIn(scenario: string): (readonly [path: string, title: string])[] {
  return [...scenario.matchAll(/`(test\/[^`]+)`((?:,? "[^"]+")+)/g)].flatMap(([, path, titles]) =>
    [...titles!.matchAll(/"([^"]+)"/g)].map(([, title]) => [path!, title!] as const),
  )
}

describe('test/known-failures.md', () => {
  it('has a row for each of the 24 failures', () => {
    const numbers = rows.map(({ fault }) => Number(fault)).filter((number) => !Number.isNaN(number))
    expect(numbers).toEqual(Array.from({ length: 24 }, (_, at) => at + 1))
    expect(rows.length).toBeGreaterThan(24)
  })

  it.each(rows)('$fault names existing tests', ({ scenario }) => {
    const tests = testsIn(scenario)
    expect(tests.length).toBeGreaterThan(0)
    for (const [path, title] of tests) {
      expect(existsSync(join(root, path)), path).toBe(true)
      expect(readFileSync(join(root, path), 'utf8'), `${path}: ${title}`).toContain(title)
    }
  })
})
