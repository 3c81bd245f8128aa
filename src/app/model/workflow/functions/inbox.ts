/**
 * Delivers a function's signals, updates and timeouts in the order in which they came (decision 0122).
 *
 * Only one signal is matched with its wait at a time, because the turn that receives it may open and close other waits.
 * A signal leaves the inbox only with that turn, so a wait that is cancelled before then takes nothing.
 */

import type { NodeSpec } from '../graph.js'
import { takesSignals } from '../node-groups.js'
import { indexOf } from '../node-index.js'
import type { Address, FunctionRun, QueuedSignal } from '../run.js'
import type { NodeState, WaitNode } from '../steps/node.js'
import { setStatus } from '../steps/status.js'
import { expireWait } from '../steps/wait.js'
import { collectOutcome } from './state.js'

interface Match {
  readonly node: WaitNode
  readonly signal: QueuedSignal
}

export function advanceInbox(run: FunctionRun, at: number): void {
  let next = nextMatch(run)
  const expired = indexOf(run)
    .members('expired')
    .sort((a, b) => Number(a.expiredAt) - Number(b.expiredAt))
  for (const node of expired) {
    if (next !== undefined && next.signal.at <= Number(node.expiredAt)) break
    expireWait(node, at)
    collectOutcome(run, node, at)
    if (next?.node === node) next = nextMatch(run)
  }
  if (next?.node.status !== 'pending') return
  setStatus(next.node, 'triggered', at)
  collectOutcome(run, next.node, at)
}

/** Returns the signal that is on its way to the function, or else the oldest one that has a wait or a handler. */
export function nextMatch(run: FunctionRun): Match | undefined {
  const { signals } = run.function
  if (signals.length === 0) return undefined
  const index = indexOf(run)
  const matched = index.find('matched')
  const waits = matched === undefined ? index.members('listening') : [matched]
  const waitsByAddress = new Map(waits.map((node) => [addressOfWait(node.spec), node]))
  for (const signal of signals) {
    const node = waitsByAddress.get(addressKey(signal))
    if (node !== undefined) return { node, signal }
  }
  return undefined
}

/** Returns the signal with which a step has ended, if it has. */
export function signalFor(run: FunctionRun, node: NodeState): QueuedSignal | undefined {
  return takesSignals(node) && node.status === 'triggered' ? nextMatch(run)?.signal : undefined
}

export function addressOfWait({ target, question, isUpdate }: Omit<NodeSpec, 'inputs'>): string {
  return addressKey({ name: target, question, isUpdate })
}

/** A name cannot contain a slash. */
export function addressKey({ name, question = '', isUpdate }: Address): string {
  return `${isUpdate ? 'update' : 'signal'}/${name}/${question}`
}
