import { useView } from 'holdfast/react'
import { client } from './page.js'

export function Tally({ id, option }: { id: string; option: string }) {
  const { value, error, isStale } = useView(client.entity('poll', id), 'votes')
  if (value === undefined) return error?.message ?? 'Loading…'
  return `${value.get(option) ?? 0} votes${isStale ? ' (reconnecting)' : ''}`
}
