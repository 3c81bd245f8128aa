import { fn, limit, RetryAfter } from 'holdfast/app'

/** Stands in for a translation service. Tests replace its method. */
export const provider = { translate: async (text: string): Promise<Response> => new Response(text) }

const PAUSE_KEY = ['shop', 'translator paused']
const translator = limit('translator', { concurrency: 5 })

export const translate = fn('translate', { limit: translator, maxAttempts: 5 }, async ({ db }, text: string) => {
  const pause = await db.getEntry(PAUSE_KEY)
  if (pause?.expiresAt) throw new RetryAfter(new Date(pause.expiresAt), 'the provider has asked for a pause')

  const response = await provider.translate(text)
  if (response.status === 429) {
    const seconds = Number(response.headers.get('retry-after')) || 30
    await db.put(PAUSE_KEY, true, { ttl: `${seconds}s` })
    throw new RetryAfter(`${seconds}s`, 'the provider answered 429')
  }
  if (!response.ok) throw new Error(`the provider answered ${response.status}`)
  return response.text()
})
