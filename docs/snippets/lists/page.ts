import type { Client } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import type config from './lists.js'

export function EndingSoon({ client }: { client: Client<typeof config> }) {
  const { value } = useView(client.lists('auction'), 'ending')
  return value?.rows.map(({ title, price }) => `${title}: ${price}`).join('\n') ?? 'Loading…'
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
