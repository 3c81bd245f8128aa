import type grpc from '@grpc/grpc-js'
import { limits } from '../base/limits.js'
import { accessShapes } from '../protocol/access.js'
import { adminCalls, keyValueCalls } from './unary/calls.js'

/**
 * The identity serializer. We encode messages before passing them to grpc-js and decode them afterwards, so that their
 * size is known while they are queued, and a malformed one gets a proper error instead of ending the call.
 */
const asIs = (bytes: Buffer): Buffer => bytes

export type Method = grpc.MethodDefinition<Buffer, Buffer>

function method(path: string, streams: boolean): Method {
  return {
    path,
    requestStream: streams,
    responseStream: streams,
    requestSerialize: asIs,
    requestDeserialize: asIs,
    responseSerialize: asIs,
    responseDeserialize: asIs,
  }
}

const unary = (path: string): Method => method(path, false)

export const streamMethods = { connect: method('/holdfast.v1.Stream/Connect', true) }

export const hostMethods = { connect: method('/holdfast.app.v1.Host/Connect', true) }

export const keyValueMethods = {
  ...methodsOf('holdfast.v1.KeyValue', keyValueCalls),
  changes: { ...unary('/holdfast.v1.KeyValue/Changes'), responseStream: true },
}
export const adminMethods = methodsOf('holdfast.v1.Admin', adminCalls)
export const authMethods = methodsOf('holdfast.v1.Access', accessShapes)

function methodsOf<Calls extends object>(service: string, calls: Calls): Readonly<Record<keyof Calls, Method>> {
  const named = Object.keys(calls).map((name) => [name, unary(`/${service}/${name[0]!.toUpperCase()}${name.slice(1)}`)])
  return Object.fromEntries(named) as Record<keyof Calls, Method>
}

export const peerMethods = {
  session: method('/holdfast.peer.v1.Peer/Session', true),
  join: unary('/holdfast.peer.v1.Peer/Join'),
  promise: unary('/holdfast.peer.v1.Peer/Promise'),
  accept: unary('/holdfast.peer.v1.Peer/Accept'),
  birth: unary('/holdfast.peer.v1.Peer/Birth'),
  identify: unary('/holdfast.peer.v1.Peer/Identify'),
}

export const reflectionMethods = {
  v1: method('/grpc.reflection.v1.ServerReflection/ServerReflectionInfo', true),
  v1alpha: method('/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo', true),
}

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
