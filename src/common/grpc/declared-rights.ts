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
export type Declared = readonly Verb[] | 'node'

let all: ReadonlyMap<string, Declared> | undefined

/**
 * Returns the permission that proto/ declares for each RPC (by path) and for each kind of stream request (by name). The
 * build calls this to detect a missing declaration.
 */
export function declaredRights(): ReadonlyMap<string, Declared> {
  all ??= new Map(
    readdirSync(protoFolder, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.proto'))
      .sort()
      .flatMap((name) => rightsIn(readFileSync(join(protoFolder, name), 'utf8'))),
  )
  return all
}

/**
 * Parses the `// permission:` annotations of one .proto file, and throws if a call lacks one. They are comments instead
 * of options so that the files compile without descriptor.proto.
 */
export function rightsIn(proto: string): [string, Declared][] {
  const text = proto.replace(/\/\/(?! right: ).*/g, '')
  const [, name] = /^package (.+);/m.exec(text) ?? []
  const [, requests = ''] = /^message Request \{.*?oneof kind \{(.*?)\}/ms.exec(text) ?? []
  const calls = text
    .split(/\bservice\s+(?=\w+\s*\{)/)
    .flatMap((service) =>
      [...service.matchAll(/\brpc\s+(\w+)[^;{]*.(.*)/g)].map(([, call, rest]) =>
        declared(`/${name}.${/^\w+/.exec(service)}/${call}`, rest!),
      ),
    )
  return [...calls, ...[...requests.matchAll(/(\w+)\s*=[^;]*;(.*)/g)].map(([, kind, rest]) => declared(kind!, rest!))]
}

function declared(call: string, rest: string): [string, Declared] {
  const [, right = ''] = /^ +\/\/ right: (.+)$/.exec(rest) ?? []
  if (right === 'node') return [call, right]
  const verbs = right === 'user' ? [] : right.split(', ')
  if (verbs.every((verb) => isOneOf(VERBS, verb))) return [call, verbs]
  throw new Error(
    `${call} in proto/ names no right: end its line with "// right: " and user, node, or some of ${VERBS.join(', ')}`,
  )
}

/**
 * Returns the verbs of which a caller on the client port needs one. Any user may call health and reflection; any other
 * undeclared call requires admin.
 */
export function verbsFor(call: string): readonly Verb[] {
  const right = declaredRights().get(call) ?? (call.startsWith('/grpc.') ? [] : 'node')
  return right === 'node' ? ['admin'] : right
}
