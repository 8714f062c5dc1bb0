print('wrld');
