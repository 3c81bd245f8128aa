/** Serves the requests that read an entity once. */
import { invalidArgument } from '../../../common/base/arguments.js'
import { rejectionOutcome } from '../../model/entity/calls/outcome.js'
import { missingEntityError, requiresEntity } from '../../model/entity/lifecycle/existence.js'
import type { EntityMachine } from '../../model/entity/machine.js'
import { entityName } from '../../model/entity/rows.js'
import { encode, encodeChecked } from '../../model/entity/values/values.js'
import { entityExists, readTail, trimmedError } from '../base/log.js'
import { failureOf, type HostReply, overloaded, type QueryRequest, type Respond } from '../base/messages.js'
import type { Activation } from './activation.js'
import { cpuAccountsOf } from './cpu-quotas.js'

/**
 * Evaluates a view on the state in memory. That state may be ahead of the store, so the reply waits for its commit. It
 * may also be outdated, so the reply waits until the ownership is confirmed, unless the caller accepts a stale value.
 */
export function serveQuery(
  activation: Activation,
  machine: EntityMachine,
  request: QueryRequest,
  respond: Respond,
): void {
  const { shard, guard } = activation
  const { revision, limits } = machine
  const { load, cpuQuotas } = shard.host
  if (limits.exceeds('hostBytesMax', load.viewBytes)) return respond(overloaded(request.type))

  const cpuAccounts = cpuAccountsOf(request.caller, request.visitor)
  const evaluate = () => guard.runView(request, (call) => machine.view(call))
  const refusal = cpuQuotas.maybeRefuse(cpuAccounts)
  if (refusal !== null) guard.countView(request, 'refused', null)
  const result = refusal ?? cpuQuotas.meter(cpuAccounts, evaluate)
  const outcome = result instanceof Uint8Array ? result : encode(result)

  shard.trackViewBytes(outcome.length)
  const send = () => {
    shard.trackViewBytes(-outcome.length)
    respond({ type: 'outcomes', outcomes: [outcome] })
  }
  const sendWhenCommitted = () => (revision <= activation.committed ? send() : shard.commits.afterCommit(send))
  if (request.isStale) sendWhenCommitted()
  else shard.confirmOwnership(sendWhenCommitted)
}

/** Reads the state at a revision from the store. Null stands for the latest revision. */
export function serveStateAt(activation: Activation, revision: number | null, respond: Respond): void {
  const { shard } = activation
  // A failure may come from rows that a newer owner has written, so only the current owner may report it.
  const respondIfOwner = (reply: HostReply) => shard.confirmOwnership(() => respond(reply))
  shard.read(() => readStateAt(activation, revision), {
    done: (reply) => (reply.type === 'failure' ? respondIfOwner(reply) : respond(reply)),
    failed: (error) => respondIfOwner(failureOf(error)),
  })
}

async function readStateAt(activation: Activation, wanted: number | null): Promise<HostReply> {
  const { shard, key } = activation
  const { db, limits } = shard.host.ports
  const latest = await readTail(db, key)
  const latestRevision = latest.tail?.revision ?? 0
  const revision = wanted ?? latestRevision
  if (revision > latestRevision)
    throw invalidArgument('revision', revision, `at most ${latestRevision}, the latest revision of ${entityName(key)}`)
  const { tail } = revision === latestRevision ? latest : await readTail(db, key, revision)
  if (tail === null && revision > 0) throw trimmedError(key, revision)
  if (!entityExists(tail) && requiresEntity(shard.definition))
    return { type: 'outcomes', outcomes: [encode(rejectionOutcome(missingEntityError(key)))] }
  try {
    const reply = { revision, state: activation.machineAt(tail).state }
    return { type: 'outcomes', outcomes: [encodeChecked('the state', { reply }, limits)] }
  } catch (error) {
    // A thrown SUSPENDED would be retried like a failed read.
    return failureOf(error)
  }
}
