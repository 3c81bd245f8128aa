/** A thread that counts the chips again and again, and once more when it is told to end. */
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { audit } from '../../../examples/cards/audit.js'
import { connect } from '../../../src/client/index.js'
import type { AuditorReport } from './types.js'

/** A look reads all history, so looks get rarer as that grows. */
const REST_PER_LOOK = 4

const db = await connect({ endpoints: workerData as string[], deadlineMs: 60_000 })
const report: AuditorReport = { looks: 0, inTransit: 0, chips: 0, commits: 0, violations: [] }
const end = new AbortController()
parentPort!.once('message', () => end.abort())
while (!end.signal.aborted) {
  const startMs = performance.now()
  await look()
  await sleep(REST_PER_LOOK * (performance.now() - startMs), null, { signal: end.signal }).catch(() => {})
}
await look()
parentPort!.postMessage(report)

async function look(): Promise<void> {
  const { chips, commits, problems } = await audit(db)
  report.looks++
  if (chips.messages > 0) report.inTransit++
  report.chips = chips.issued
  report.commits = commits
  report.violations.push(...problems)
}
