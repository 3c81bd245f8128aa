import { expect, it } from 'vitest'
import { keys } from '../../../src/app/model/entity/rows.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { encodeTuple } from '../../../src/common/base/tuple.js'

const ROWS = {
  wake: deployKeys.wake('shop'),
  home: deployKeys.home('shop'),
  deployed: deployKeys.deployed('shop'),
  spec: deployKeys.spec('shop'),
  plan: deployKeys.plan('shop'),
  release: deployKeys.release('shop', 1),
  manifest: deployKeys.manifest('shop', 1),
  logs: [...deployKeys.logs('shop'), 'bytes'],
  runners: deployKeys.appRunner('shop', 'a'),
  hosts: keys.hosts('shop', 'h'),
  code: deployKeys.code('shop', 1, 0),
}
const STATUS = 'wake home deployed spec plan release manifest logs runners hosts'

it.each([
  ['call:shop/*', 'wake home deployed hosts', 'wake'],
  ['inspect:shop/cart', 'wake home deployed hosts', 'wake'],
  ['inspect:shop/*', STATUS, 'wake'],
  ['host:shop', STATUS, 'wake home hosts'],
  ['deploy:shop', `${STATUS} code`, 'wake home deployed spec release manifest code'],
  ['runner:shop', `${STATUS} code`, 'wake plan manifest logs runners'],
  ['deploy:*', `${STATUS} code`, 'wake home deployed spec release manifest code'],
  ['runner:*', `${STATUS} code`, 'wake plan manifest logs runners'],
  ['deploy:sho', '', ''],
  ['runner:sho', '', ''],
])('%s reads "%s" and writes "%s" of the app shop', (text, reads, writes) => {
  const allowed = (verb: 'read' | 'write') =>
    Object.entries(ROWS)
      .filter(([, key]) => new Permissions([text]).allowsKey(verb, storedKey(KEYSPACES.tuple, encodeTuple(key))))
      .map(([name]) => name)
      .join(' ')
  expect([allowed('read'), allowed('write')]).toEqual([reads, writes])
})

it.each([
  ['host:shop', 'call inspect host'],
  ['deploy:shop', 'inspect deploy'],
  ['runner:*', 'inspect runner'],
])('%s allows exactly: %s', (text, verbs) => {
  const all = ['call', 'inspect', 'host', 'deploy', 'runner'] as const
  expect(all.filter((verb) => new Permissions([text]).allowsApp(verb, 'shop', '*')).join(' ')).toBe(verbs)
})

it.each(['deploy', 'deploy:shop/*', 'runner:$deploy', 'inspect:*'])('%s is malformed', (text) => {
  expect(() => new Permissions([text])).toThrow('a permission is')
})
