// Keeps costs from creeping up. Timings are too noisy to show a rise of a few percent, but allocated bytes repeat.
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { root } from '../../../conventions/project.js'
import { type Cost, findBreaches, readBudget, withBudget } from './budgets.js'
import { OPERATIONS } from './workloads.js'

const PAGE = join(root, 'test/app/runtime/cost-budgets/README.md')
const MAIN = fileURLToPath(new URL('./main.js', import.meta.url))
const PINNED_NODE = readFileSync(join(root, '.node-version'), 'utf8').trim()
const FLAGS = [
  '--expose-gc',
  // The optimizing compilers remove allocations, from a moment that differs between runs.
  '--max-opt=1',
  // Background threads would free memory between the collections that are counted.
  '--single-threaded',
  // Code that is flushed has to be compiled again, which allocates.
  '--no-flush-bytecode',
]
const ADVICE =
  'if the change is intended, run UPDATE_DOCS=1 npm test -- test/app/runtime/cost-budgets, and justify any rise in the commit message'

it.for(Object.keys(OPERATIONS))('stays near its budget: %s', async (operation, { skip }) => {
  const [node] = process.versions.node.split('.')
  skip(node !== PINNED_NODE, `the budgets hold for Node ${PINNED_NODE}, as in .node-version, but this is ${node}`)
  const cost = await measure(operation)
  if (process.env.UPDATE_DOCS === '1') writeFileSync(PAGE, withBudget(readFileSync(PAGE, 'utf8'), operation, cost))
  const breaches = findBreaches(cost, readBudget(readFileSync(PAGE, 'utf8'), operation))
  expect(breaches, `${breaches.join(', and ')}; ${ADVICE}`).toHaveLength(0)
})

/** Each operation gets a new process, so its cost does not depend on those before it. */
async function measure(operation: string): Promise<Cost> {
  // Variables such as NODE_OPTIONS or NODE_V8_COVERAGE would change the cost. Node passes the latter on unless it is set.
  const env = { NODE_V8_COVERAGE: '' }
  const { stdout } = await promisify(execFile)(process.execPath, [...FLAGS, MAIN, operation], { env })
  return JSON.parse(stdout) as Cost
}
