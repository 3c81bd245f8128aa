import { cpuSecondsWithChildren } from '../process-stats.js'
import type { Bank, UpdateCounter } from './bank.js'

export const CONTENDING_CLIENTS = 50
export const UPDATES_PER_CLIENT = 20

export interface ContentionResult {
  readonly name: string
  readonly commits: number
  readonly seconds: number
  readonly attemptsPerCommit: number
  /** The duration of the slowest update, with all its attempts. */
  readonly longestWaitMs: number
  /** Of the clients and all servers together. */
  readonly cpuUsPerCommit: number
}

/** Lets many clients update one key. Throws if an update fails, or if the counter ends with a wrong value. */
export async function measureContention(bank: Bank): Promise<ContentionResult> {
  const clients = await Promise.all(Array.from({ length: CONTENDING_CLIENTS }, () => bank.connectCounterClient()))
  let attempts = 0
  let longestWaitMs = 0
  const runClient = async (update: UpdateCounter): Promise<void> => {
    for (let done = 0; done < UPDATES_PER_CLIENT; done++) {
      const calledMs = performance.now()
      await update(() => attempts++)
      longestWaitMs = Math.max(longestWaitMs, performance.now() - calledMs)
    }
  }
  const serversBefore = cpuSecondsWithChildren(bank.serverPids)
  const clientBefore = process.cpuUsage()
  const startMs = performance.now()
  await Promise.all(clients.map(runClient))
  const seconds = (performance.now() - startMs) / 1_000
  const { user, system } = process.cpuUsage(clientBefore)
  const cpuUs = user + system + (cpuSecondsWithChildren(bank.serverPids) - serversBefore) * 1e6
  const commits = await bank.counter()
  const expected = CONTENDING_CLIENTS * UPDATES_PER_CLIENT
  if (commits !== expected) throw new Error(`${bank.name}: the counter is ${commits}, expected ${expected}`)
  return {
    name: bank.name,
    commits,
    seconds,
    attemptsPerCommit: attempts / commits,
    longestWaitMs,
    cpuUsPerCommit: cpuUs / commits,
  }
}
