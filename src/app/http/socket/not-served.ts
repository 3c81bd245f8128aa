/** The errors for a socket request that the server does not serve. Each tells the developer what to add to `expose`. */
import type { RequestFields } from '../../../browser/protocol.js'
import { formatArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Endpoint } from './endpoint.js'
import { endpointKey } from './endpoints.js'

/** For each request that has a name: what the user calls its target, and the option of `expose` that lists it. */
const NAMED = new Map([
  ['call', { noun: 'command', option: 'commands' }],
  ['query', { noun: 'view', option: 'views' }],
  ['watch', { noun: 'view', option: 'views' }],
  ['live', { noun: 'live view', option: 'live.views' }],
  ['signal', { noun: 'signal', option: 'signals' }],
  ['signalWithStart', { noun: 'start with the signal', option: 'signals, and start under operations,' }],
  ['update', { noun: 'update', option: 'updates' }],
  ['queryRun', { noun: 'published value', option: 'published' }],
  ['watchRun', { noun: 'published value', option: 'published' }],
])

/**
 * The error for a request that matches no endpoint. It depends only on what is exposed, so that it does not reveal
 * whether a hidden name exists.
 */
export function notServedError(request: RequestFields, endpoints: ReadonlyMap<string, Endpoint>): HoldfastError {
  return new HoldfastError('NOT_FOUND', explain(request, endpoints))
}

export function withheldError(type: string): HoldfastError {
  const advice = 'if no middleware guards its routes, list it in bypassRouteMiddleware of api.attach'
  return new HoldfastError('PERMISSION_DENIED', `${type} is not served to sockets; ${advice}`)
}

function explain(request: RequestFields, endpoints: ReadonlyMap<string, Endpoint>): string {
  const { op, type, name } = request
  const owner = formatArgument(type)
  if (![...endpoints.values()].some((endpoint) => endpoint.type === type))
    return `${owner} is not exposed; check the name, or add it to the option expose`
  if (op === 'input') return `the input of ${owner} is not exposed; pass live: { input: true } to expose()`
  if (op === 'queryList' || op === 'watchList')
    return `the list ${formatArgument(name)} of ${owner} is not exposed; add exposeList() to the option expose`
  const named = NAMED.get(op)
  if (named === undefined)
    return `the operation ${formatArgument(op)} of ${owner} is not exposed; list it under operations in expose()`

  const target = `${formatArgument(name)} of ${owner}`
  const isServedAs = (otherOp: string) => endpoints.has(endpointKey({ ...request, op: otherOp }))
  if (named.noun === 'view' && isServedAs('live')) return `${target} is a live view; watch it on the entity's .live`
  if (op === 'live' && isServedAs('watch')) return `${target} is a durable view; watch it without .live`
  return `the ${named.noun} ${target} is not exposed; list it under ${named.option} in expose()`
}
