// Decodes inputs and formats the results, as a reader that displays them would. It runs in a worker thread, so that
// the test can limit its memory and survive an endless loop.
import { parentPort, workerData } from 'node:worker_threads'
import { decodeFrame } from '../../src/app/runtime/routing/channel.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { decodeValue } from '../../src/client/data/values.js'

const DECODERS = {
  value: (bytes: Uint8Array) => decodeValue(bytes, 'msgpack'),
  frame: decodeFrame,
}

export interface DecodingJob {
  readonly decoder: keyof typeof DECODERS
  readonly inputs: readonly Uint8Array[]
}

/** The length of an input's value as JSON, or that the decoder has thrown. */
export type DecodingResult = number | 'refused'

function decode(decoder: DecodingJob['decoder'], bytes: Uint8Array): DecodingResult {
  let value: unknown
  try {
    value = DECODERS[decoder](bytes)
  } catch {
    return 'refused'
  }
  return JSON.stringify(valueToJson(value)).length
}

const { decoder, inputs } = workerData as DecodingJob
parentPort!.postMessage(inputs.map((bytes) => decode(decoder, bytes)))
