import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { run } from './processes.mjs'
import { TIERS } from './tiers.mjs'

/**
 * Implements `npm test -- [tier] [--budgets] [file filters and Vitest options]`. Prints the totals as the last line,
 * and resolves to the exit code.
 */
export async function test({ root, args }) {
  const { tier, showsBudgets, vitestArgs } = parseArguments(args)
  const reportPath = join(root, 'dist', `test-report-${process.pid}.json`)
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs')
  const hasOwnReporter = vitestArgs.some((arg) => arg.startsWith('--reporter'))
  const progress = hasOwnReporter ? [] : [`--reporter=${join(root, 'dist/test/support/progress-reporter.js')}`]
  const budgets = showsBudgets ? [`--reporter=${join(root, 'dist/test/support/budget-reporter.js')}`] : []
  const reporters = [...progress, ...budgets, '--reporter=json', `--outputFile.json=${reportPath}`]
  const code = await run(process.execPath, [vitest, 'run', ...reporters, ...vitestArgs], {
    cwd: root,
    env: { ...process.env, HOLDFAST_TIER: tier, TEST_SKIP_BUILD: '1' },
  })
  const report = readReport(reportPath)
  rmSync(reportPath, { force: true })
  if (code > 128) return code

  const { passed, failed, skipped } = countVitest({ report, code })
  const hasForbiddenSkips = process.env.HOLDFAST_NO_SKIP === '1' && skipped > 0
  if (hasForbiddenSkips) console.log('HOLDFAST_NO_SKIP=1 is set, so a skipped test counts as a failure')
  console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`)
  return failed > 0 || hasForbiddenSkips || passed === 0 ? 1 : 0
}

/** Separates our own arguments from Vitest's. Without a tier, vitest.config.js chooses one that fits the file filters. */
export function parseArguments(args) {
  const others = args.filter((arg) => arg !== '--budgets')
  const hasTier = Object.hasOwn(TIERS, others[0])
  return {
    tier: hasTier ? others[0] : undefined,
    showsBudgets: args.includes('--budgets'),
    vitestArgs: hasTier ? others.slice(1) : others,
  }
}

function readReport(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return null
  }
}

/** A file that can't be loaded has no tests that fail, and an unhandled error belongs to no test: each counts as a failure. */
export function countVitest({ report, code }) {
  if (report === null) return { passed: 0, failed: 1, skipped: 0 }
  const unloaded = report.testResults.filter((file) => file.status === 'failed' && file.assertionResults.length === 0)
  const failed = report.numFailedTests + unloaded.length
  return {
    passed: report.numPassedTests,
    failed: failed === 0 && code !== 0 ? 1 : failed,
    skipped: report.numPendingTests + report.numTodoTests,
  }
}
