/** Asks the running hosts of an app for their tallies. It wakes no app, and keeps none awake. */

import { isCount, isString, listOf, optional, type Validator, withFields } from '../../../common/base/checks.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { isSafeMsgpack } from '../../../common/base/msgpack.js'
import type { Clock } from '../../../common/base/ports.js'
import { decode } from '../../model/entity/values/values.js'
import { type HostReply, unavailable } from '../base/messages.js'
import { DURATION_BOUNDS_MS, type OperationsReport, OUTCOMES } from '../base/operations.js'
import type { Router } from '../routing/router.js'

const TIMEOUT_MS = 5_000

/** A host's totals never fall, and its name is never used again. So a rate is the difference between two readings of a host. */
export type HostOperations = {
  /** The name in the app's registry. */
  readonly host: string
} & (OperationsReport | { readonly error: HoldfastError })

const isCounts = listOf(isCount)
const isBuckets: Validator = (value) => isCounts(value) && (value as number[]).length === DURATION_BOUNDS_MS.length + 1

const isTotals = listOf(
  withFields({
    kind: isString,
    type: isString,
    name: isString,
    outcomes: withFields(Object.fromEntries(OUTCOMES.map((outcome) => [outcome, isCount]))),
    buckets: isBuckets,
    totalMs: Number.isFinite,
  }),
)

/** The reader is trusted more than the app (decision 0232). */
const isReport = withFields({
  uptimeMs: isCount,
  operations: isTotals,
  queuedSince: listOf(withFields({ task: isString, sinceMs: Number.isFinite })),
  longestRunning: listOf(
    withFields({ task: isString, step: optional(isString), workflow: isString, runId: isString, elapsedMs: isCount }),
  ),
})

/** Returns an entry for each live host except this process. A host that does not answer has an `error`. */
export async function readOperations(router: Router, clock: Clock): Promise<HostOperations[]> {
  await router.directory.refresh()
  const hosts = [...router.directory.hosts.keys()].filter((host) => host !== router.directory.self)
  return Promise.all(hosts.map(async (host) => ({ host, ...parseReply(await askHost(router, clock, host)) })))
}

function askHost(router: Router, clock: Clock, host: string): Promise<HostReply> {
  return new Promise((resolve) => {
    const link = router.responsiveLink(host)
    if (link === null) return resolve(unavailable('the host cannot be reached'))
    const cancel = clock.setTimer(TIMEOUT_MS, () => resolve(unavailable('the host has not answered in time')))
    link.requestOperations((reply) => {
      cancel()
      resolve(reply)
    })
  })
}

function parseReply(reply: HostReply): OperationsReport | { error: HoldfastError } {
  try {
    if (reply.type === 'failure') return { error: new HoldfastError(reply.code, reply.message) }
    const [bytes] = reply.type === 'outcomes' ? reply.outcomes : []
    const report = bytes instanceof Uint8Array && isSafeMsgpack(bytes, 'value') ? decode(bytes) : undefined
    if (isReport(report)) {
      // Any further field could pose as the host's name, or as an error.
      const { uptimeMs, operations, queuedSince, longestRunning } = report as OperationsReport
      return { uptimeMs, operations, queuedSince, longestRunning }
    }
  } catch {
    // Nothing has checked the fields of the reply.
  }
  return { error: new HoldfastError('INTERNAL', 'the reply of the host is malformed') }
}
