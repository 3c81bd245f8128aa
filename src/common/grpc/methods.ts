import type grpc from '@grpc/grpc-js'
import { limits } from '../base/limits.js'
import { Admin, Auth, KeyValue, Stream } from '../protocol/generated/holdfast.js'
import { Host } from '../protocol/generated/host.js'
import { Peer } from '../protocol/generated/peer.js'

/**
 * The identity serializer. We encode messages before passing them to grpc-js and decode them afterwards, so that their
 * size is known while they are queued, and a malformed one gets a proper error instead of ending the call.
 */
export const asIs = (bytes: Buffer): Buffer => bytes

export type Method = grpc.MethodDefinition<Buffer, Buffer>
type MethodInfo = Pick<Method, 'path' | 'requestStream' | 'responseStream'>

/** Converts a generated service into the method definitions that grpc-js expects. */
function methodsOf<Name extends string>(service: Record<Name, MethodInfo>): Readonly<Record<Name, Method>> {
  const serializers = {
    requestSerialize: asIs,
    requestDeserialize: asIs,
    responseSerialize: asIs,
    responseDeserialize: asIs,
  }
  const entries = Object.entries<MethodInfo>(service).map(([name, method]) => [name, { ...method, ...serializers }])
  return Object.fromEntries(entries)
}

export const streamMethods = methodsOf(Stream)
export const keyValueMethods = methodsOf(KeyValue)
export const adminMethods = methodsOf(Admin)
export const authMethods = methodsOf(Auth)
export const hostMethods = methodsOf(Host)
export const peerMethods = methodsOf(Peer)

const bidirectional = { requestStream: true, responseStream: true }
export const reflectionMethods = methodsOf({
  v1: { path: '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo', ...bidirectional },
  v1alpha: { path: '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo', ...bidirectional },
})

const sizes = {
  'grpc.max_receive_message_length': limits.messageBytesMax,
  'grpc.max_send_message_length': limits.messageBytesMax,
  'grpc.enable_channelz': 0,
}

export const serverOptions: grpc.ServerOptions = {
  ...sizes,
  'grpc.max_concurrent_streams': 1_024,
  // Keepalive pings close connections that never speak HTTP/2, or that linger after being asked to end.
  'grpc.keepalive_time_ms': 30_000,
  'grpc.keepalive_timeout_ms': 20_000,
}

export const channelOptions: grpc.ChannelOptions = {
  ...sizes,
  // Otherwise channels to the same address share one connection.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
  // Without a retry buffer, a write's callback fires only when the bytes have been sent. Backpressure and `FrameWriter`
  // depend on that.
  'grpc.per_rpc_retry_buffer_size': 0,
  // Nodes are dialled by address: proxy settings in the environment and gRPC service configurations in DNS do not
  // apply.
  'grpc.enable_http_proxy': 0,
  'grpc.service_config_disable_resolution': 1,
  'grpc-node.flow_control_window': 4 * 1024 * 1024,
}
