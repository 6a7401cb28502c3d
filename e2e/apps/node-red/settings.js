module.exports = {
  adminAuth: {
    type: 'credentials',
    users: [
      // The password is correct-horse-battery.
      { username: 'anna', password: '$2b$08$ZNCf58dIDpPt1rAP8qcTOucgO1gtXq3gH7zvDLmpblxVe5Y9dM2..', permissions: '*' },
    ],
  },
};
