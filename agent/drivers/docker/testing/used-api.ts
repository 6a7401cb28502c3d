// The part of Docker's API that the driver may use.

/**
 * Families of the API, as proxies of the Docker socket name them, with their methods. Tests refuse all other requests,
 * and compare this list with docs/guides/docker-socket-proxy.md, where operators find it. Not EXEC: only a user's
 * command uses it, and a proxy may deny it.
 */
export const usedApi: Readonly<Record<string, readonly string[]>> = {
  COMMIT: ['POST'],
  CONTAINERS: ['GET', 'POST', 'PUT', 'DELETE'],
  EVENTS: ['GET'],
  IMAGES: ['GET', 'POST', 'DELETE'],
  INFO: ['GET'],
  NETWORKS: ['GET', 'POST', 'DELETE'],
  PING: ['GET'],
  VERSION: ['GET'],
  VOLUMES: ['GET', 'POST', 'DELETE'],
};
