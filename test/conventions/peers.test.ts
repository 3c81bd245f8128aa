import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from './project.js'

const { manifestOf } = await import(join(root, 'tools/lib/manifest.mjs'))
const { SERVER } = await import(join(root, 'tools/lib/packages.mjs'))
const { missingPeers } = await import(join(root, 'tools/lib/peers.mjs'))
const readJson = (path: string) => JSON.parse(readFileSync(join(root, path), 'utf8'))
const checkout = readJson('package.json')
const lock = readJson('package-lock.json')

it('package.json declares every peer that its dependencies require', () => {
  const names = Object.keys({ ...checkout.dependencies, ...checkout.optionalDependencies })
  expect(missingPeers(lock, names)).toEqual([])
})

it('a package declares the peers of what it imports, although it does not import them', () => {
  const { dependencies } = manifestOf(SERVER, { checkout, lock }, new Set(['@peculiar/x509']))
  expect(Object.keys(dependencies)).toEqual(['@peculiar/asn1-schema', '@peculiar/x509', 'asn1js'])
})

const needs = (name: string) => ({ peerDependencies: { [name]: '*' } })

it.each<[string, Record<string, object>, string[]]>([
  ['the peer of a dependency', { a: needs('p') }, ['p']],
  ['the peer of a nested dependency', { a: { dependencies: { b: '*' } }, 'a/node_modules/b': needs('p') }, ['p']],
  ['the peer of a peer', { a: needs('b'), b: needs('p') }, ['b', 'p']],
  ['no optional peer', { a: { ...needs('p'), peerDependenciesMeta: { p: { optional: true } } } }, []],
  ['no peer that a package above depends on', { a: { dependencies: { b: '*', p: '*' } }, b: needs('p') }, []],
])('missingPeers finds %s', (_what, locked, expected) => {
  const entries = Object.entries({ p: {}, ...locked }).map(([path, entry]) => [`node_modules/${path}`, entry])
  expect(missingPeers({ packages: Object.fromEntries(entries) }, ['a'])).toEqual(expected)
})
