import { expect, test } from 'vitest'
import { table } from '../../cli/output/tables.js'

test('a table aligns wide characters and handles 50,000 rows', () => {
  const rows = [['日本', 1], ...Array.from({ length: 50_000 }, () => ['∞', 22])]
  expect(table(['KEY', 'N'], rows).split('\n', 3)).toEqual(['KEY   N', '日本  1', '∞     22'])
})
