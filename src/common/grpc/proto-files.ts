import loader from '@grpc/proto-loader'
import { protoFolder } from './declared-permissions.js'

/**
 * Loads a .proto file with proto-loader. Reflection serves these definitions, and tests check our codecs against them.
 */
export function loadDefinitions(file: 'holdfast/v1/holdfast.proto' | 'holdfast/peer/v1/peer.proto') {
  return loader.loadSync(file, { includeDirs: [protoFolder], longs: String, oneofs: true })
}
