print('later');
