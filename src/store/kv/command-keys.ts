import { assertNever } from '../../common/base/assert.js'
import type { Key } from '../../common/base/ids.js'
import type { SpanCondition } from '../../common/protocol/conditions.js'
import { writeKind } from '../../common/protocol/writes.js'
import { counterKey, descriptorKey, nodeKey, tokenKey } from './meta.js'
import type { Command } from './types.js'

// Lists the keys that a range's commands touch, without executing them. Applying a command is synchronous, so the
// records that it reads must be fetched beforehand.

/** Keys whose latest record these commands may read, without duplicates. A put without conditions reads none. */
export function keysRead(commands: readonly Command[]): readonly Key[] {
  const keys: Key[] = []
  for (const command of commands) addKeysRead(command, keys)
  return keys.length > 1 ? [...new Set(keys)] : keys
}

export function spanConditionsOf(commands: readonly Command[]): readonly SpanCondition[] {
  const found: SpanCondition[] = []
  for (const command of commands) {
    if (command.kind !== 'write') continue
    for (const condition of command.conditions) if (condition.kind === 'span') found.push(condition)
  }
  return found
}

/** Keys that the command may write, apart from those that a resolve finds in its lock. */
export function keysWritten(command: Command): readonly Key[] {
  if (command.kind === 'write') return command.writes.map(({ key }) => key)
  // All other commands read every key that they write.
  return keysRead([command])
}

function addKeysRead(command: Command, keys: Key[]): void {
  switch (command.kind) {
    case 'write':
      for (const { kind, key } of command.conditions) if (kind !== 'span') keys.push(key)
      for (const write of command.writes) if (writeKind(write).readsCurrentValue) keys.push(write.key)
      return
    case 'publish':
      for (const { span } of command.descriptors) keys.push(descriptorKey(span.end))
      for (const { node } of command.nodes) keys.push(nodeKey(node))
      keys.push(counterKey('range'))
      keys.push(counterKey('node'))
      return
    case 'unpublish':
      for (const { span } of command.descriptors) keys.push(descriptorKey(span.end))
      return
    case 'allocate':
      keys.push(counterKey(command.counter))
      if (command.token !== null) keys.push(tokenKey(command.counter, command.token))
      return
    case 'resolve':
    case 'push':
    case 'forget':
    case 'reopen':
    case 'split':
    case 'expiryThreshold':
    case 'replicas':
    case 'gcThreshold':
    case 'digest':
    case 'rangeVersion':
    case 'seal':
    case 'retire':
    case 'absorb':
    case 'unseal':
      return
    default:
      assertNever(command)
  }
}
