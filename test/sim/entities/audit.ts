/** Invariant checks over the complete history of the store. Each generator yields the violations that it finds. */
import { isDeepStrictEqual } from 'node:util'
import { startsLog } from '../../../src/app/model/entity/log/commit.js'
import type { ShardRecord } from '../../../src/app/model/entity/rows.js'
import { LogCheck } from '../../../src/app/runtime/diagnostics/check-log.js'
import type { Ledger, LedgerCommit, Log } from './ledger.js'
import { type Account, newAccount, OPENING_BALANCE } from './model.js'
import type { EntityPlan } from './plan.js'

/** Yields a line for each timer and message that is still pending. */
export function* pendingWorkIn({ logs }: Ledger): Generator<string> {
  for (const [name, { commits }] of logs) {
    const pending = new Set<string | undefined>()
    for (const { fired, settled, timers = [], sends = [] } of commits) {
      pending.delete(fired ?? settled)
      for (const [timer, dueMs] of timers) pending[dueMs === null ? 'delete' : 'add'](timer)
      for (const { id } of sends) pending.add(id)
    }
    for (const what of pending) yield `${name} still has ${what} pending`
  }
}

/** Checks the invariants that hold at any time. */
export function* auditLogs(ledger: Ledger, plan: EntityPlan): Generator<string> {
  for (const shardRecords of ledger.shardRecords) yield* auditShardRecords(shardRecords)
  for (const [name, log] of ledger.logs) {
    for (const problem of [...auditLog(log), ...auditUpgrades(log), ...auditTimes(log, plan)])
      yield `${name}: ${problem}`
    if (log.key.shard.type === 'register') continue
    for (const [revision, { state }] of log.snapshots) {
      const matchesReplay = isDeepStrictEqual(
        ((state as Account | null) ?? newAccount()).shown,
        ledger.shownBy(name)[revision],
      )
      if (!matchesReplay) yield `${name}: snapshot ${revision} differs from the acknowledged state`
    }
  }
}

/** Checks message delivery and the conservation of money. Valid only once no messages are pending. */
export function* auditMessages(ledger: Ledger): Generator<string> {
  let surplus = 0
  for (const [name, { key, commits }] of ledger.logs) {
    if (key.shard.type === 'register') continue
    surplus += ledger.shownBy(name).at(-1)!.balance - OPENING_BALANCE
    const discarded = new Set(commits.flatMap(({ settled, isDiscarded }) => (isDiscarded ? [settled] : [])))
    const lastAt = new Map<string, number>()
    for (const { id, type, to, issuedAt, args } of commits.flatMap(({ sends = [] }) => sends)) {
      const receiver = `${type}/${to}`
      const run = ledger.commitsOf(receiver).find(({ call }) => call?.id === id)
      // A discarded message that was on its way may arrive at any time, or never.
      if (discarded.has(id)) {
        if (run?.events === undefined) surplus += args[0] as number
        continue
      }
      if (ledger.deadLetters.has(id)) {
        const hasHandlerFailed = /onRejected handler .*(on purpose|would take)/.test(ledger.deadLetters.get(id)!.reason)
        if (
          !hasHandlerFailed &&
          !isTrimmedSince(ledger.commitsOf(receiver), issuedAt) &&
          !isAnyPurgedSince(ledger, type, issuedAt)
        )
          yield `the message ${id} was dead-lettered although its outcome was known`
        if (run?.events === undefined) surplus += args[0] as number
      } else if (run === undefined) yield `the message ${id} never reached ${receiver}`
      if (run === undefined) continue
      if (run.revision < (lastAt.get(receiver) ?? 0)) yield `the message ${id} overtook an earlier one to ${receiver}`
      if (run.timeMs < issuedAt) yield `the message ${id} is in the log of ${receiver} with a time before it was sent`
      lastAt.set(receiver, run.revision)
    }
  }
  if (surplus !== 0) yield `the money has changed by ${surplus}`
}

/** Whether a log was trimmed so far that it has no commit from before this time. */
function isTrimmedSince(commits: readonly LedgerCommit[], sinceMs: number): boolean {
  const oldest = commits.find(({ trimmedMs }) => trimmedMs === Number.POSITIVE_INFINITY)
  return oldest !== undefined && oldest.revision > 1 && oldest.timeMs >= sinceMs
}

/** Whether a log with a commit from this time on was purged. Its shard no longer knows which entity it belonged to. */
function isAnyPurgedSince({ logs }: Ledger, type: string, sinceMs: number): boolean {
  const endsPurgedLog = ({ timeMs, trimmedMs }: LedgerCommit, at: number, commits: readonly LedgerCommit[]) =>
    timeMs >= sinceMs && Number.isFinite(trimmedMs) && (at === commits.length - 1 || commits[at + 1]!.isFirst)
  return [...logs.values()].some(({ key, commits }) => key.shard.type === type && commits.some(endsPurgedLog))
}

function* auditShardRecords(shardRecords: readonly ShardRecord[]): Generator<string> {
  for (const [at, record] of shardRecords.slice(1).entries()) {
    const before = shardRecords[at]!
    if (record.sequence <= before.sequence || record.schemaVersion < before.schemaVersion) {
      yield `the shard record ${JSON.stringify(record)} follows ${JSON.stringify(before)}`
    }
  }
}

function auditLog({ key, commits, snapshots }: Log): string[] {
  const problems = commits[0] && startsLog(commits[0].revision, commits[0]) ? [] : ['it never had a first commit']
  const check = new LogCheck(key, undefined, (problem) => problems.push(problem))
  for (const commit of commits) {
    const { revision, outcome = {}, events, timers, sends } = commit
    if (commit.isFirst && check.revision > 0) {
      if (check.exists) problems.push(`its log was purged before commit ${revision}, although it existed`)
      check.revision = revision - 1
    }
    if (snapshots.has(revision)) check.addSnapshot(revision, snapshots.get(revision)!)
    check.addCommit(revision, commit)
    const wasUnsuccessful = 'rejected' in outcome || 'failed' in outcome
    if (wasUnsuccessful && (events ?? timers ?? sends) !== undefined)
      problems.push(`commit ${revision} was rejected or failed, but has an effect`)
  }
  return problems
}

/** Checks that only a handler that succeeded raises the stored version, which locks out the older hosts. */
function* auditUpgrades({ commits, snapshots }: Log): Generator<string> {
  let storedVersion = 1
  for (const { revision, call, fired, settled, outcome = {} } of commits) {
    const schemaVersion = snapshots.get(revision)?.schemaVersion ?? storedVersion
    const hasSucceeded = (call ?? fired ?? settled) !== undefined && !('rejected' in outcome || 'failed' in outcome)
    if (schemaVersion > storedVersion && !hasSucceeded)
      yield `commit ${revision} acknowledged nothing, but raised the version to ${schemaVersion}`
    storedVersion = schemaVersion
  }
}

/** Checks timers and retention against the rows' store versions, which hosts cannot influence. */
function* auditTimes({ commits }: Log, plan: EntityPlan): Generator<string> {
  const slackMs = clockSlackMs(plan)
  const due = new Map<string | undefined, number | null>()
  for (const { revision, fired, timers = [], writtenMs, trimmedMs } of commits) {
    const earlyMs = (due.get(fired) ?? 0) - writtenMs
    if (earlyMs > slackMs) yield `commit ${revision} fires ${fired} ${earlyMs} ms early`
    if (trimmedMs - writtenMs < plan.retentionMs - slackMs)
      yield `commit ${revision} was kept for ${trimmedMs - writtenMs} ms`
    for (const [name, dueMs] of timers) due.set(name, dueMs)
  }
}

/** Returns how far leaders' clocks may differ from each other, or from a steady clock, under this plan. */
function clockSlackMs({ store: { nodes, faults, clockOffsetsMs } }: EntityPlan): number {
  const isWrong = faults.some(({ kind }) => kind === 'clock') || clockOffsetsMs.some((ms) => Math.abs(ms) > 1_000)
  if (isWrong) return Number.POSITIVE_INFINITY
  const isUnsteady = faults.some((fault) => fault.kind === 'drift' || (fault.kind === 'pause' && fault.suspended))
  const hasOneClock = nodes === 1 && !faults.some(({ kind }) => kind === 'placement')
  return (hasOneClock ? 1 : 1_000) + (isUnsteady ? 5_000 : 0)
}
