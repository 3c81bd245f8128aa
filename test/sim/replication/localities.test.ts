import { expect, it } from 'vitest'
import { statusSummary } from '../../../cli/output/status-tables.js'
import { withPlacementFixture } from './placement-fixture.js'

const NO_NOTE = /have a leader$/

it.each([
  ['names a zone with a majority', [['zone=a'], ['zone=a'], ['zone=b']], /loss of zone=a would stop 2 ranges/],
  ['names a node without a locality', [['zone=a'], [], ['zone=b']], /tiers zone,host, but node 2 has host/],
  [
    'names tiers in another order',
    [
      ['dc=1', 'rack=a'],
      ['rack=a', 'dc=1'],
      ['dc=1', 'rack=b'],
    ],
    /node 2 has rack,dc,host/,
  ],
  ['accepts two nodes in one of three zones', [['zone=a'], ['zone=a'], ['zone=b'], ['zone=c']], NO_NOTE],
  ['accepts a cluster in one zone', [['zone=a'], ['zone=a'], ['zone=a']], NO_NOTE],
])('the status %s', (_, localities, expected) =>
  withPlacementFixture(
    { ranges: 1, nodes: localities.length, replicas: 3, localities },
    async ({ db, untilBalanced }) => {
      const placement = await untilBalanced()
      expect(statusSummary(await db.cluster.status(), placement)).toMatch(expected)
    },
  ),
)
