import loader from '@grpc/proto-loader'
import { protoFolder } from './declared-rights.js'

/** The definitions for reflection. A test compares the hand-written codecs with them, field by field. */
export function loadDefinitions(file: 'holdfast/v1/holdfast.proto' | 'holdfast/peer/v1/peer.proto') {
  return loader.loadSync(file, { includeDirs: [protoFolder], longs: String, oneofs: true })
}
