import { expect, it } from 'vitest'
import { assignLeaders } from '../../bench/lib/scale/leaders.js'
import { scaleChart, scaleTable } from '../../bench/lib/scale/report.js'
import { scaleResults } from './fixture.js'

it.each([
  { when: 'all nodes have all ranges', replicas: ['123', '123', '123'], leaders: '123' },
  { when: 'earlier ranges must make room', replicas: ['12', '23', '1'], leaders: '123' },
  { when: 'a node has too few replicas', replicas: ['12', '1', '1', '1'], leaders: '1112' },
])('leaders are as even as possible if $when', ({ replicas, leaders }) => {
  const ranges = replicas.map((nodes, id) => ({ id, replicas: [...nodes].map(Number) }))
  expect([...assignLeaders(ranges).values()].sort().join('')).toBe(leaders)
})

it('the scaling table relates each mean rate to that of the smallest size', () => {
  expect(scaleTable(scaleResults).rows.at(-1)).toEqual([
    'entity commands, 2 hosts',
    '20',
    '180',
    '160 to 200',
    '1.8',
    '15',
    '',
  ])
})

it('the scaling chart has only the loads that are proportional to the size', () => {
  expect(scaleChart(scaleResults).figures).toEqual([
    {
      label: 'entity commands',
      values: [
        { system: '1 host', value: 100 },
        { system: '2 hosts', value: 180 },
      ],
    },
  ])
})
