// How a caller confirms that it sends no more calls to an instance: by an mTLS handshake with this server name, and no data.
export const leavingName = 'leaving.invalid';
