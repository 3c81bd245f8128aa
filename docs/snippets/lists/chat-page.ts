import type { Client } from 'holdfast/browser'
import { useView } from 'holdfast/react'
import type config from './chat.js'

export function useChat(client: Client<typeof config>, user: string, room: string) {
  const messages = client.lists('room')
  const { value } = useView(messages, ['history', room])
  const newestFirst = value?.rows ?? []
  return {
    rows: newestFirst.toReversed(),
    hasOlder: Boolean(value?.cursor) && !value?.isFull,
    loadOlder: () => messages.loadMore(['history', room]),
    post: (text: string) => client.entity('room', room).post(text),
    markRead: () => client.entity('marker', `${user}:${room}`).read(newestFirst[0]?.seq ?? 0),
  }
}

export function useUnreadBadge(client: Client<typeof config>, user: string, room: string): string {
  const { value: readUpTo } = useView(client.entity('marker', `${user}:${room}`), 'readUpTo')
  const messages = readUpTo === undefined ? null : client.lists('room')
  const { value } = useView(messages, ['unread', room, readUpTo ?? 0])
  if (value === undefined || value.rows.length === 0) return ''
  return value.cursor === null ? String(value.rows.length) : '99+'
}
