import { describe, expect, it } from 'vitest'
import { httpAddressesOf } from '../../../src/platform/deploy/http-addresses.js'
import type { RunnerInfo } from '../../../src/platform/deploy/status.js'

const HAS_HTTP = { hasHttp: true }

function runner(urls: Readonly<Record<string, string>>, others: Partial<RunnerInfo> = {}): RunnerInfo {
  const row = { name: 'a', address: '127.0.0.1', httpApps: Object.keys(urls), httpUrls: Object.entries(urls) }
  return { ...row, isDraining: false, ...others } as RunnerInfo
}

describe('the HTTP addresses of an app', () => {
  const first = runner({ shop: 'https://10.0.0.1:7800', blog: 'https://10.0.0.1:7801' })
  const second = runner({ shop: 'https://10.0.0.2:7800' })
  const draining = { ...second, isDraining: true }

  it.each([
    [
      'are its own ports on all runners',
      [second, runner({}), first],
      ['https://10.0.0.1:7800', 'https://10.0.0.2:7800'],
    ],
    ['list a restarted runner once', [first, first], ['https://10.0.0.1:7800']],
    ['leave out a runner that hands its connections over', [first, draining], ['https://10.0.0.1:7800']],
    ['include a stopping runner that nobody replaces', [runner({}), draining], ['https://10.0.0.2:7800']],
  ])('%s', (_, runners, urls) => {
    expect(httpAddressesOf('shop', runners, HAS_HTTP)).toEqual({ urls, problem: null })
  })
})

describe('an app without a port', () => {
  const problemWith = (runners: RunnerInfo[]) => httpAddressesOf('shop', runners, HAS_HTTP).problem

  it.each([
    ['there is no runner', [], /start a runner with `--http shop=7800`$/],
    ['its runner is on loopback', [runner({})], /add `--http shop=7800` to its runners.* one at a time$/],
    ['its runner is outside loopback', [runner({}, { address: '10.0.0.1' })], /they need --certs for that$/],
    ['another app has the usual port', [runner({ blog: 'http://[::1]:7800' })], /`--http shop=7801`/],
    [
      'it runs under holdfast dev',
      [runner({}, { isDevelopment: true })],
      /`npm start -- --http shop=7800`.* without --reset$/,
    ],
  ])('gets advice that fits if %s', (_, runners, advice) => {
    expect(problemWith(runners)).toMatch(advice)
  })

  it('has no problem if its release has no HTTP', () => {
    expect(httpAddressesOf('shop', [runner({})], { hasHttp: false }).problem).toBeNull()
  })

  it('is not said to need one if a runner of 0.7.0 has loaded its release', () => {
    expect(httpAddressesOf('shop', [runner({})], {}).problem).toContain('If the app has routes or pages, add')
  })
})
