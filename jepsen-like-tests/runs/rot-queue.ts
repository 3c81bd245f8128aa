import type { Scope } from '../runner/command.js'
import { type BitRotResult, BitRotRun } from './rot.js'
import type { BitRotReport } from './rot-report.js'

type CaseAction = (run: BitRotRun) => Promise<BitRotResult>

/**
 * Runs cases from the queue on one cluster. After a failure it starts a new cluster, so that later cases are
 * unaffected.
 */
export async function runCases(
  initialRun: BitRotRun,
  queue: CaseQueue,
  report: BitRotReport,
  runOptions: { scope: Scope; keys: number },
): Promise<void> {
  let run = initialRun
  for (let next = queue.take(); next !== null; next = queue.take()) {
    const result = await next.action(run)
    const violations = [...result.violations]
    if (violations.length === 0 && next.isThorough) {
      const { differences, whyNotLeader } = await run.verifyThoroughly(queue.corruptedNode)
      violations.push(...differences.map((difference) => `${result.description}: ${difference}`))
      if (whyNotLeader !== null) report.undecided.push(`${result.description}: ${whyNotLeader}`)
    }
    report.add({ ...result, violations }, next.number)
    if (violations.length === 0) continue
    console.log(`     node logs: ${await run.saveLogs()}`)
    report.reads += run.reads
    await run.finish()
    run = await BitRotRun.create(runOptions)
  }
  report.reads += run.reads
  await run.finish()
}

/** The cases that remain to be run, shared by all clusters. */
export class CaseQueue {
  /** The index of the node that is corrupted in each cluster. */
  readonly corruptedNode: number
  readonly #items: { number: number; action: CaseAction; isThorough: boolean }[] = []
  #taken = 0

  constructor(corruptedNode: number) {
    this.corruptedNode = corruptedNode
  }

  add(action: CaseAction, isThorough = false): void {
    this.#items.push({ number: this.#items.length + 1, action, isThorough })
  }

  take(): { number: number; action: CaseAction; isThorough: boolean } | null {
    return this.#items[this.#taken++] ?? null
  }
}
