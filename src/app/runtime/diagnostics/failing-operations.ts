/** Combines what the hosts of an app report about their failing operations. */

import type { FailingOperation, HeartbeatRow } from '../../model/entity/rows.js'
import { byLikelyCause, FAILURE_RULE } from '../base/failure-window.js'
import { type OperationKind, OTHER } from '../base/operations.js'
import type { ErrorGroup } from '../storage/error-groups.js'

const NAMED_MAX = 3

type NamedOperation = Pick<FailingOperation, 'kind' | 'type' | 'name'>

const NAMES: Record<OperationKind, (operation: NamedOperation) => string> = {
  command: ({ type, name }) => `the command ${name} of ${type}`,
  view: ({ type, name }) => `the view ${name} of ${type}`,
  liveView: ({ type, name }) => `the live view ${name} of ${type}`,
  timer: ({ type, name }) => `the timer ${name} of ${type}`,
  tick: ({ type }) => `the tick of ${type}`,
  handler: ({ type, name }) => `${name} of ${type}`,
  load: ({ type }) => `the loading of ${type}`,
  consumer: ({ type }) => `the consumer ${type}`,
  task: ({ name }) => `the task ${name}`,
  step: ({ type }) => `the steps of ${type}`,
  function: ({ type }) => `the function of ${type}`,
  run: ({ type }) => `the runs of ${type}`,
  hook: ({ type, name }) => (type === '' ? name : `${name} of ${type}`),
  http: ({ name }) => (name === OTHER ? 'other HTTP requests' : name),
  socket: ({ type, name }) => (type === '' ? `${name} over sockets` : `${name} of ${type} over sockets`),
}

/** Adds up each operation over the hosts on which it is failing. A draining host is left out, since it has been replaced. */
export function failingOperationsOf(
  hosts: readonly Pick<HeartbeatRow, 'failing' | 'isDraining'>[],
): FailingOperation[] {
  const sums = new Map<string, FailingOperation>()
  for (const operation of hosts.flatMap(({ failing = [], isDraining }) => (isDraining ? [] : failing))) {
    const key = JSON.stringify([operation.kind, operation.type, operation.name])
    const { failed = 0, total = 0 } = sums.get(key) ?? {}
    sums.set(key, { ...operation, failed: failed + operation.failed, total: total + operation.total })
  }
  return [...sums.values()].sort(byLikelyCause)
}

/** Returns a phrase such as "in the last 5 minutes, authenticate failed 20 of 20 times". */
export function describeFailing(operations: readonly FailingOperation[]): string {
  return `in the last ${FAILURE_RULE.windowMs / 60_000} minutes, ${listFirstFew(operations, describeOne)}`
}

/** Returns a phrase such as "TypeError in the command add of cart at cart.ts:12". */
export function describeErrorGroups(groups: readonly ErrorGroup[]): string {
  const describe = ({ name, operation, line }: ErrorGroup) =>
    `${name} in ${describeOperation(operation)}${line === '' ? '' : ` at ${line}`}`
  return listFirstFew(groups, describe)
}

function listFirstFew<T>(items: readonly T[], describe: (item: T) => string): string {
  const phrases = items.slice(0, NAMED_MAX).map(describe)
  if (items.length > NAMED_MAX) phrases.push(`and ${items.length - NAMED_MAX} more`)
  return phrases.join(', ')
}

/** Returns a phrase such as "the command add of cart". */
export function describeOperation(operation: NamedOperation): string {
  const { kind } = operation
  // The kind comes from a heartbeat, and a host with a newer Holdfast may report one that this version does not know.
  return Object.hasOwn(NAMES, kind) ? NAMES[kind as OperationKind](operation) : `${kind} ${operation.name}`
}

function describeOne(operation: FailingOperation): string {
  const { failed, total } = operation
  return `${describeOperation(operation)} failed ${failed.toLocaleString('en')} of ${total.toLocaleString('en')} times`
}
