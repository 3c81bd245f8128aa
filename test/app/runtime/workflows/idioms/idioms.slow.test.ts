/** A workflow does what the same function does in Node. Plain JavaScript is the oracle. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { root } from '../../../../conventions/project.js'
import { CONCURRENCY } from './concurrency.js'
import { CONTROL_FLOW } from './control-flow.js'
import { ERRORS, VALUES } from './data.js'
import { LOGGED, REPORTED, type ReportedDifference, SILENT } from './differences.js'
import { type Comparison, observe } from './harness.js'

const IDIOMS = { ...CONTROL_FLOW, ...CONCURRENCY, ...ERRORS, ...VALUES }
const DIFFERENCES = [...REPORTED, ...LOGGED, ...SILENT]
const PROGRAMS = { ...IDIOMS, ...Object.fromEntries(DIFFERENCES.map(({ title, program }) => [title, program])) }

describe.each(['production', 'development'] as const)('in %s, a workflow', (mode) => {
  let comparison: Comparison

  beforeAll(async () => {
    comparison = await observe(PROGRAMS, mode)
  })

  it.each(Object.keys(IDIOMS))('has the result and the effects of plain JavaScript: %s', (title) => {
    const { plain, runs } = comparison.of(title)
    expect(plain.reports).toEqual([])
    for (const [index, run] of runs.entries()) expect(run, `run ${index}`).toStrictEqual(plain)
  })

  const applies = ({ isDevelopmentOnly }: ReportedDifference) => mode === 'development' || !isDevelopmentOnly

  it.each(REPORTED.filter(applies))('reports $title', ({ title, report }) => {
    for (const { reports } of comparison.of(title).runs) expect(reports.join('\n')).toMatch(report)
  })

  it.each(LOGGED.filter(applies))('logs $title', ({ report }) => {
    expect(comparison.logs).toContainEqual(expect.stringMatching(report))
  })

  it('logs no changed variable of a correct program', () => {
    const isExpected = (line: string) => [...REPORTED, ...LOGGED].some(({ report }) => report.test(line))
    expect(comparison.logs.filter((line) => line.includes('which changed') && !isExpected(line))).toEqual([])
  })

  it.each(SILENT)('differs in the same way in every run: $title', ({ title, results }) => {
    const { plain, runs } = comparison.of(title)
    for (const { result } of runs) expect([plain.result, result]).toEqual(results)
  })
})

it('the reference lists every difference', () => {
  const reference = readFileSync(join(root, 'docs/reference/workflows.md'), 'utf8')
  expect(DIFFERENCES.map(({ rule }) => rule).filter((rule) => !reference.includes(`| ${rule}`))).toEqual([])
})
