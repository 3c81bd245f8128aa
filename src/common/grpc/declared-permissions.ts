import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { isOneOf, VERBS, type Verb } from '../access/permissions.js'

/** The folder of the .proto files in the package. */
export const protoFolder = join(dirname(createRequire(import.meta.url).resolve('holdfast/package.json')), 'proto')

/**
 * What a call requires: one of the listed verbs, or any authenticated user if the list is empty. 'node' requires a node
 * certificate, which the TLS handshake checks.
 */
export type RequiredPermission = readonly Verb[] | 'node'

let cache: ReadonlyMap<string, RequiredPermission> | undefined

/**
 * Returns the permission that proto/ declares for each RPC (by path) and for each kind of stream request (by name). The
 * build calls this to detect a missing declaration.
 */
export function declaredPermissions(): ReadonlyMap<string, RequiredPermission> {
  cache ??= new Map(
    readdirSync(protoFolder, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.proto'))
      .sort()
      .flatMap((name) => parsePermissions(readFileSync(join(protoFolder, name), 'utf8'))),
  )
  return cache
}

/**
 * Parses the `// permission:` annotations of one .proto file, and throws if a call lacks one. They are comments instead
 * of options so that the files compile without descriptor.proto.
 */
export function parsePermissions(proto: string): [string, RequiredPermission][] {
  // Remove all other comments, so that their words are not mistaken for declarations.
  const text = proto.replace(/\/\/(?! permission: ).*/g, '')
  const [, name] = /^package (.+);/m.exec(text) ?? []
  // An annotation ends the line of each `rpc`, and of each field in the `oneof kind` of the message Request.
  const [, requests = ''] = /^message Request \{.*?oneof kind \{(.*?)\}/ms.exec(text) ?? []
  const calls = text
    .split(/\bservice\s+(?=\w+\s*\{)/)
    .flatMap((service) =>
      [...service.matchAll(/\brpc\s+(\w+)[^;{]*.(.*)/g)].map(([, call, rest]) =>
        parseAnnotation(`/${name}.${/^\w+/.exec(service)}/${call}`, rest!),
      ),
    )
  return [
    ...calls,
    ...[...requests.matchAll(/(\w+)\s*=[^;]*;(.*)/g)].map(([, kind, rest]) => parseAnnotation(kind!, rest!)),
  ]
}

function parseAnnotation(call: string, rest: string): [string, RequiredPermission] {
  const [, permission = ''] = /^ +\/\/ permission: (.+)$/.exec(rest) ?? []
  if (permission === 'node') return [call, permission]
  const verbs = permission === 'user' ? [] : permission.split(', ')
  if (verbs.every((verb) => isOneOf(VERBS, verb))) return [call, verbs]
  throw new Error(
    `${call} in proto/ declares no permission: end its line with "// permission: " and user, node, or some of ${VERBS.join(', ')}`,
  )
}

/**
 * Returns the permission verbs (such as 'read') that allow a call on the client port. The caller needs any one of them,
 * and an empty list allows every user. gRPC's own health and reflection services are open to every user. Any other
 * undeclared call requires admin.
 */
export function requiredVerbs(call: string): readonly Verb[] {
  const permission = declaredPermissions().get(call) ?? (call.startsWith('/grpc.') ? [] : 'node')
  return permission === 'node' ? ['admin'] : permission
}
