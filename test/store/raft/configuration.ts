import type { ReplicaId } from '../../../src/common/base/ids.js'
import type { Configuration } from '../../../src/store/raft/types.js'

export const replica = (id: number) => id as ReplicaId

export const EMPTY_CONFIGURATION: Configuration = { voters: [], outgoing: [], learners: [] }

export function voters(...ids: number[]): Configuration {
  return { ...EMPTY_CONFIGURATION, voters: ids.map(replica) }
}

export function configuration(fields: { voters: number[]; outgoing?: number[]; learners?: number[] }): Configuration {
  const { voters, outgoing = [], learners = [] } = fields
  return { voters: voters.map(replica), outgoing: outgoing.map(replica), learners: learners.map(replica) }
}

/** Three lists of ids, each preceded by its length. */
export function encodeConfiguration({ voters, outgoing, learners }: Configuration): Uint8Array {
  return Uint8Array.from([voters, outgoing, learners].flatMap((ids) => [ids.length, ...ids]))
}

export function decodeConfiguration(payload: Uint8Array): Configuration {
  const numbers = [...payload]
  const list = () => numbers.splice(0, numbers.shift()).map(replica)
  return { voters: list(), outgoing: list(), learners: list() }
}
