import type { Client } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import { useOptimistic } from 'react'
import type config from './lists.js'

export function EndingSoon({ client }: { client: Client<typeof config> }) {
  const { value } = useView(client.lists('auction'), 'ending')
  return value?.rows.map(({ title, price }) => `${title}: ${price}`).join('\n') ?? 'Loading…'
}

export function useEndlessList(client: Client<typeof config>) {
  const auctions = client.lists('auction')
  const { value } = useView(auctions, 'ending')
  return { rows: value?.rows ?? [], hasMore: Boolean(value?.cursor), loadMore: () => auctions.loadMore('ending') }
}

export function useBidding(client: Client<typeof config>) {
  const auctions = client.lists('auction')
  const { value } = useView(auctions, 'ending')
  const [rows, showBid] = useOptimistic(value?.rows ?? [], (shown, bid: { id: string; price: number }) =>
    shown.map((row) => (row.id === bid.id ? { ...row, price: Math.max(row.price, bid.price) } : row)),
  )
  async function bidAction(id: string, price: number) {
    showBid({ id, price })
    await client.entity('auction', id).bid(price)
    await auctions.sync()
  }
  return { rows, bidAction }
}

export async function searchAll(client: Client<typeof config>, word: string) {
  const auctions = client.lists('auction')
  let page = await auctions.query('search', word)
  const rows = [...page.rows]
  while (page.cursor !== null) {
    page = await auctions.query('search', word, { cursor: page.cursor })
    rows.push(...page.rows)
  }
  return rows
}
