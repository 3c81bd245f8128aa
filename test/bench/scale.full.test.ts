import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readdir } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { findOwnCgroup } from '../../bench/lib/scale/cpu-quota.js'
import type { ScaleResults } from '../../bench/lib/scale/results.js'

const PROGRAM = new URL('../../bench/cluster/scale.js', import.meta.url)
const SMALL_RUN = '--nodes 4 --hosts 2 --ranges 8 --quota 15 --callers 8 --warm-up 200 --rounds 2 --seconds 1'

it('the scaling benchmark keeps nodes and hosts within their quota, and removes its cgroups', async ({ skip }) => {
  const child = fork(PROGRAM, SMALL_RUN.split(' '), { execArgv: [], silent: true })
  const messages: ScaleResults[] = []
  child.on('message', (message) => messages.push(message as ScaleResults))
  const [output, errors, [code]] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'close')])
  skip(output.startsWith('skipped'), output)

  expect(code, output + errors).toBe(0)
  const { nodes, hosts } = messages[0]!
  expect(nodes).toMatchObject([
    { op: 'get', size: 4 },
    { op: 'put', size: 4 },
  ])
  expect(hosts).toMatchObject([{ size: 2 }])
  for (const { perSecondByRound, cpuPercents } of [...nodes, ...hosts]) {
    expect(Math.max(...perSecondByRound)).toBeGreaterThan(0)
    // CPU time is counted in steps of 10 ms.
    expect(Math.max(...cpuPercents)).toBeLessThan(18)
  }
  const cgroups = await readdir(findOwnCgroup().folder)
  expect(cgroups.filter((name) => name.startsWith(`holdfast-bench-${child.pid}-`))).toEqual([])
}, 180_000)
