import { expect, it } from 'vitest'
import { TrustedProxies } from '../../../../src/app/http/admission/client-address.js'
import { checkHttpOptions } from '../../../../src/app/http/service.js'
import { silentLogger } from '../../../../src/common/base/ports.js'

it.each([
  ['a client that is no proxy', '192.0.2.1', '10.0.0.9', '192.0.2.1'],
  ['two proxies', '10.0.0.1', '6.6.6.6, 192.0.2.1, 10.0.0.2', '192.0.2.1'],
  ['a dual-stack listener', '::ffff:10.0.0.1', '::ffff:192.0.2.1', '192.0.2.1'],
  ['a proxy that adds ports', '::1', '[2001:db8::1]:443, 10.0.0.2:80', '2001:db8::1'],
  ['a proxy that sends no address', '10.0.0.1', '6.6.6.6, unknown', '10.0.0.1'],
  ['a Unix socket', undefined, '192.0.2.1', '192.0.2.1'],
])("finds the client's address behind %s", (_, peer, forwardedFor, address) => {
  expect(new TrustedProxies(['10.0.0.0/8', '::1'], silentLogger).clientAddress({ peer, forwardedFor })).toBe(address)
})

it('warns once that requests without an address escape its limits', () => {
  const lines: string[] = []
  const proxies = new TrustedProxies([], { log: (_, line) => void lines.push(line) })
  for (let request = 0; request < 2; request++) proxies.clientAddress({ peer: undefined, forwardedFor: undefined })
  expect(lines).toEqual([expect.stringContaining('perAddress does not apply')])
})

it('warns once of a proxy that is not listed', () => {
  const lines: string[] = []
  const proxies = new TrustedProxies([], { log: (_, line) => void lines.push(line) })
  for (const forwardedFor of ['192.0.2.1', '192.0.2.2']) proxies.clientAddress({ peer: '127.0.0.1', forwardedFor })
  expect(lines).toEqual([expect.stringContaining('list it in trustedProxies')])
})

it.each([
  ['warns of a rendering server if only the proxy in front of it is listed', ['10.0.0.1'], '192.0.2.1', 1],
  ['does not warn of a listed proxy', ['127.0.0.1'], '6.6.6.6, 192.0.2.1', 0],
  ['does not warn of a development server', [], '::ffff:127.0.0.1', 0],
])('%s', (_, trusted, forwardedFor, count) => {
  const lines: string[] = []
  const proxies = new TrustedProxies(trusted, { log: (_, line) => void lines.push(line) })
  proxies.clientAddress({ peer: '127.0.0.1', forwardedFor })
  expect(lines).toHaveLength(count)
})

it.each<[object, string]>([
  [{ trustedProxies: ['localhost'] }, 'localhost'],
  [{ trustedProxies: ['10.0.0.0/33'] }, '/33'],
  [{ clientLimits: { connections: 1 } }, 'perCaller, perAddress'],
  [{ clientLimits: { perCaller: { sockets: 1 } } }, 'sockets'],
  [{ clientLimits: { perAddress: { watches: 0 } } }, 'watches'],
])('refuses the options %j', (options, text) => {
  expect(() => checkHttpOptions(options)).toThrow(text)
})
