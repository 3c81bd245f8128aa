import { invalidArgument } from '../common/base/arguments.js'
import { HoldfastClient } from './holdfast.js'
import type { Holdfast } from './types.js'

/** Returns the id of a client's cluster. It comes from the handshake, so it needs no request and no permission. */
export async function clusterIdOf(db: Holdfast): Promise<string> {
  const core = HoldfastClient.coreOf(db)
  if (core === undefined) throw invalidArgument('db', db, 'what connect() resolves to')
  return (await core.ready()).cluster
}
