import type { NextConfig } from 'next'

const backend = process.env.HOLDFAST_URL ?? 'http://127.0.0.1:7800'

export default {
  rewrites: async () => [
    { source: '/-/socket', destination: `${backend}/-/socket` },
    { source: '/api/auth/:route*', destination: `${backend}/api/auth/:route*` },
  ],
} satisfies NextConfig
