'use client'
import { useEffect, useSyncExternalStore } from 'react'
import { client } from '@/lib/client'

/** Shows whether the page is live. It is mounted anew for each user. */
export function Connection() {
  // A socket keeps the cookie with which it was opened, and a login does not reload the page.
  useEffect(() => client.reconnect(), [])
  const status = useSyncExternalStore(
    client.onStatus,
    () => client.status,
    () => 'idle',
  )
  if (status === 'idle') return null
  return <span className={`badge ${status}`}>{status === 'connected' ? 'Live' : 'Connecting…'}</span>
}
